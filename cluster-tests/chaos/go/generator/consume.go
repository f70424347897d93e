// Consumers. Each topic has a group that works during the faults, and an audit group that reads it from the beginning at
// the end. Only the audit can see that a message was lost after it had been consumed.
package main

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	invisible    = 10 * time.Second // the shortest that a receive may ask for
	poll         = time.Second
	receiveBatch = 32
)

type group struct {
	name      string
	topic     *topic
	attempts  int
	isOrdered bool
	done      fact
}

var deadLetters = &group{name: "dead-letters", topic: &topic{name: "%DLQ%retry-work"}, done: workDone}

func groupsOf(t *topic) [2]*group {
	isOrdered := t.messageType == v2.MessageType_FIFO
	return [2]*group{{t.name + "-work", t, t.attempts, isOrdered, workDone}, {t.name + "-audit", t, 100, isOrdered, auditDone}}
}

type delivery struct {
	message *v2.Message
	place   string // as fields of the history
}

// begin fixes the position of a new group at the start of its empty topic, however long the run takes.
func (l *load) begin(g *group) {
	l.retry(0, func(n *node) bool {
		_, isAnswered := l.receive(n, g, 0, time.Millisecond)
		return isAnswered
	})
}

// subscribe calls SyncLiteSubscription, which the Go bindings lack. Its answer has the layout of a heartbeat's.
func (l *load) subscribe(n *node, g *group) bool {
	const completeAdd = 2
	raw := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), completeAdd)
	for i, name := range []string{g.topic.name, g.name} {
		resource, err := proto.Marshal(&v2.Resource{Name: name})
		must(err)
		raw = protowire.AppendBytes(protowire.AppendTag(raw, protowire.Number(2+i), protowire.BytesType), resource)
	}
	for lane := range g.topic.lanes {
		raw = protowire.AppendString(protowire.AppendTag(raw, 4, protowire.BytesType), liteName(lane))
	}
	request, answer := &emptypb.Empty{}, &v2.HeartbeatResponse{}
	request.ProtoReflect().SetUnknown(raw)
	ctx, cancel := n.call(l.running, callTimeout)
	defer cancel()
	err := n.connection.Invoke(ctx, "/apache.rocketmq.v2.MessagingService/SyncLiteSubscription", request, answer)
	return outcomeOf(answer.GetStatus(), err) == ok
}

func (l *load) consume(g *group, at int) {
	var subscribed time.Time
	for n, rest := l.nodes[at], time.Duration(0); pause(l.running, rest); {
		rest = 200 * time.Millisecond // lets messages gather, which saves CPU
		if !n.isConnected() {
			continue
		}
		if g.topic.messageType == typeLite && time.Since(subscribed) > 20*time.Second && l.subscribe(n, g) {
			subscribed = time.Now()
		}
		deliveries, _ := l.receive(n, g, at, poll)
		l.settle(g, deliveries, at)
		if len(deliveries) >= receiveBatch/2 || len(deliveries) > 0 && l.sending.Err() != nil {
			rest = 0
		}
	}
}

func (l *load) receive(n *node, g *group, process int, wait time.Duration) (deliveries []delivery, isAnswered bool) {
	ctx, cancel := n.call(l.running, wait+callTimeout)
	defer cancel()
	var status *v2.Status
	t0 := now()
	stream, err := n.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: g.name},
		MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: g.topic.name}, Id: -1}, BatchSize: receiveBatch,
		InvisibleDuration: durationpb.New(invisible), LongPollingTimeout: durationpb.New(wait)})
	for err == nil {
		var frame *v2.ReceiveMessageResponse
		if frame, err = stream.Recv(); frame.GetMessage() != nil {
			deliveries = append(deliveries, delivery{message: frame.GetMessage()})
		} else if frame.GetStatus() != nil {
			status = frame.GetStatus()
		}
	}
	t1 := now()
	for i := range deliveries {
		l.record(g, &deliveries[i], process, t0, t1)
	}
	isAnswered = err == io.EOF && outcomeOf(status, nil) != info
	if !isAnswered && l.running.Err() == nil {
		l.history.add("receive", info, t0, t1, g.topic.name, fmt.Sprintf(`"group":"%s"`, g.name))
	}
	return deliveries, isAnswered
}

// record writes a delivery to the history. Its receipt says where the message is stored (compute/broker/consume/receipt.h).
func (l *load) record(g *group, d *delivery, process int, t0, t1 int64) {
	system, le := d.message.GetSystemProperties(), binary.LittleEndian
	receipt, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(system.GetReceiptHandle(), "="))
	if err != nil || len(receipt) < 58 {
		must(fmt.Errorf("the receipt %q cannot be decoded", system.GetReceiptHandle()))
	}
	d.place = fmt.Sprintf(`"p":%d,"group":"%s","queue":%d,"offset":%d,"attempt":%d`, process, g.name, le.Uint32(receipt[34:]),
		le.Uint64(receipt[38:]), le.Uint32(receipt[46:]))
	more := ""
	switch g.topic.messageType {
	case v2.MessageType_FIFO:
		key, _ := strconv.Atoi(system.GetMessageGroup())
		more = fmt.Sprintf(`,"key":%d`, key)
	case typePriority:
		lane, _ := strconv.Atoi(d.message.GetUserProperties()["lane"])
		more = fmt.Sprintf(`,"rank":%d`, priorityOf(lane, d.message)+1)
	case typeLite:
		more = `,"lite":true`
	}
	l.history.add("got", ok, t0, t1, g.topic.name, fmt.Sprintf(`%s,%s,"told":%d,"ms":%d,"shard":%d,"epoch":%d%s`, d.place, identity(d.message),
		system.GetDeliveryAttempt(), invisible.Milliseconds(), le.Uint64(receipt[26:]), le.Uint64(receipt[50:]), more))
	l.ledger.note(valueOf(d.message), seen)
}

// settle acknowledges most deliveries. It gives some back, and abandons a few, so that redelivery is exercised too.
func (l *load) settle(g *group, deliveries []delivery, at int) {
	var done []delivery
	isFailing := g.done == workDone && g != deadLetters && l.sending.Err() == nil
	for _, d := range deliveries {
		isPoison := g.name == "retry-work" && valueOf(d.message)%4 == 0
		switch {
		case isPoison || isFailing && rand.IntN(100) == 0:
			l.giveBack(l.nodes[at], g, d)
		case isFailing && g.topic.name == "normal" && rand.IntN(500) == 0:
		default:
			done = append(done, d)
		}
	}
	l.retry(at, func(n *node) bool {
		done = l.acknowledge(n, g, done)
		return len(done) == 0
	})
}

func (l *load) giveBack(n *node, g *group, d delivery) {
	const again = time.Second
	if !n.isConnected() {
		return
	}
	ctx, cancel := n.call(context.Background(), callTimeout)
	defer cancel()
	t0, system := now(), d.message.GetSystemProperties()
	answer, err := n.ChangeInvisibleDuration(ctx, &v2.ChangeInvisibleDurationRequest{Group: &v2.Resource{Name: g.name},
		Topic: &v2.Resource{Name: g.topic.name}, ReceiptHandle: system.GetReceiptHandle(), MessageId: system.GetMessageId(),
		InvisibleDuration: durationpb.New(again)})
	l.history.add("hide", outcomeOf(answer.GetStatus(), err), t0, now(), g.topic.name, fmt.Sprintf(`%s,"ms":%d`, d.place, again.Milliseconds()))
}

// acknowledge returns the deliveries whose acknowledgement has an unknown outcome.
func (l *load) acknowledge(n *node, g *group, deliveries []delivery) (uncertain []delivery) {
	if len(deliveries) == 0 {
		return nil
	}
	request := &v2.AckMessageRequest{Group: &v2.Resource{Name: g.name}, Topic: &v2.Resource{Name: g.topic.name}}
	for _, d := range deliveries {
		system := d.message.GetSystemProperties()
		request.Entries = append(request.Entries, &v2.AckMessageEntry{MessageId: system.GetMessageId(), ReceiptHandle: system.GetReceiptHandle()})
	}
	ctx, cancel := n.call(context.Background(), callTimeout)
	defer cancel()
	t0 := now()
	answer, err := n.AckMessage(ctx, request)
	t1 := now()
	for i, d := range deliveries {
		status := answer.GetStatus()
		if len(answer.GetEntries()) == len(deliveries) {
			status = answer.Entries[i].GetStatus()
		}
		o := outcomeOf(status, err)
		l.history.add("ack", o, t0, t1, g.topic.name, d.place)
		if o == info {
			uncertain = append(uncertain, d)
		} else if o == ok {
			l.ledger.note(valueOf(d.message), g.done)
		}
	}
	return uncertain
}
