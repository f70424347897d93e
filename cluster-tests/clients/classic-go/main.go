// Apache's classic Go client, unchanged, under the control of a test. cluster-tests/lib/classic/agent.py describes the commands.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

type object = map[string]any

type draft struct {
	Topic, Tag string
	Body       []byte
	Keys       []string
	Properties map[string]string
	Flag       int32
	Selector   *int
}

type command struct {
	SecondTopic string // A push consumer also subscribes to all of its messages.

	ID                                            int
	Verb, Name, Kind, Group, Instance, NameServer string
	AccessKey, SecretKey                          string
	Topic, Expression, Replier                    string
	SQL, Trace                                    bool
	Settings                                      map[string]string
	Messages                                      []draft
}

type client interface {
	Start() error
	Shutdown() error
}

var (
	clients    sync.Map // by name
	selectors  sync.Map // the selector of each ordered message that is being sent
	holds      sync.Map // for each consumer whose listener is held, the channel that releases it
	outputLock sync.Mutex
	background = context.Background()
)

func report(line object) {
	outputLock.Lock()
	defer outputLock.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		panic(err)
	}
}

func find[T any](name string) T {
	found, _ := clients.Load(name)
	return found.(T)
}

func (d draft) message() *primitive.Message {
	message := primitive.NewMessage(d.Topic, d.Body)
	message.Flag = d.Flag
	message.WithTag(d.Tag).WithKeys(d.Keys)
	for name, value := range d.Properties {
		message.WithProperty(name, value)
	}
	return message
}

func describe(message *primitive.MessageExt) object {
	return object{"topic": message.Topic, "body": message.Body, "flag": message.Flag, "properties": message.GetProperties(),
		"id": message.MsgId, "queue": message.Queue.QueueId, "offset": message.QueueOffset, "retries": message.ReconsumeTimes,
		"storedBytes": message.StoreSize}
}

func describeSend(result *primitive.SendResult, err error) object {
	if err != nil {
		return object{"error": err.Error()}
	}
	if result.Status != primitive.SendOK {
		return object{"error": result.String()}
	}
	return object{"id": result.MsgID, "offsetId": result.OffsetMsgID, "offset": result.QueueOffset,
		"queue": result.MessageQueue.QueueId, "broker": result.MessageQueue.BrokerName}
}

// ---- Starting

func (c command) credentials() primitive.Credentials {
	return primitive.Credentials{AccessKey: c.AccessKey, SecretKey: c.SecretKey}
}

func (c command) resolver() primitive.NsResolver {
	return primitive.NewPassthroughResolver(strings.Split(c.NameServer, ";"))
}

func (c command) traceConfig() *primitive.TraceConfig {
	return &primitive.TraceConfig{GroupName: c.Group, Access: primitive.Local, Resolver: c.resolver(), Credentials: c.credentials()}
}

// byModulo chooses the queue of an ordered message, and leaves other messages to the client's default.
type byModulo struct{ others producer.QueueSelector }

func (s byModulo) Select(message *primitive.Message, queues []*primitive.MessageQueue, lastBroker string) *primitive.MessageQueue {
	if selector, isOrdered := selectors.Load(message); isOrdered {
		return queues[selector.(int)%len(queues)]
	}
	return s.others.Select(message, queues, lastBroker)
}

type transactionListener struct{ name string }

func decision(word string) primitive.LocalTransactionState {
	switch word {
	case "commit":
		return primitive.CommitMessageState
	case "rollback":
		return primitive.RollbackMessageState
	}
	return primitive.UnknowState
}

func (transactionListener) ExecuteLocalTransaction(message *primitive.Message) primitive.LocalTransactionState {
	return decision(message.GetProperty("local"))
}

func (l transactionListener) CheckLocalTransaction(message *primitive.MessageExt) primitive.LocalTransactionState {
	report(object{"event": "checked", "name": l.name, "message": describe(message)})
	return decision(message.GetProperty("check"))
}

func newProducer(c command) (client, error) {
	options := []producer.Option{producer.WithNsResolver(c.resolver()), producer.WithGroupName(c.Group),
		producer.WithInstanceName(c.Instance), producer.WithCredentials(c.credentials()), producer.WithNamespace(c.Settings["Namespace"]),
		producer.WithQueueSelector(byModulo{producer.NewRoundRobinQueueSelector()})}
	if c.Trace {
		options = append(options, producer.WithTrace(c.traceConfig()))
	}
	if c.Kind == "transactional" {
		return rocketmq.NewTransactionProducer(transactionListener{c.Name}, options...)
	}
	return rocketmq.NewProducer(options...)
}

func consumerOptions(c command) []consumer.Option {
	reportingStrategy := func(group, self string, queues []*primitive.MessageQueue, members []string) []*primitive.MessageQueue {
		mine := consumer.AllocateByAveragely(group, self, queues, members)
		if len(queues) > 0 && !strings.HasPrefix(queues[0].Topic, "%RETRY%") {
			numbers := []int{}
			for _, queue := range mine {
				numbers = append(numbers, queue.QueueId)
			}
			report(object{"event": "assigned", "name": c.Name, "members": len(members), "queues": numbers})
		}
		return mine
	}
	options := []consumer.Option{consumer.WithNsResolver(c.resolver()), consumer.WithGroupName(c.Group), consumer.WithInstance(c.Instance),
		consumer.WithCredentials(c.credentials()), consumer.WithNamespace(c.Settings["Namespace"]), consumer.WithStrategy(reportingStrategy),
		consumer.WithConsumerOrder(c.Kind == "orderly"), consumer.WithSuspendCurrentQueueTimeMillis(50 * time.Millisecond),
		consumer.WithRebalanceLockInterval(time.Second), consumer.WithConsumerModel(consumer.Clustering)}
	if c.Settings["MessageModel"] == "BROADCASTING" {
		options = append(options, consumer.WithConsumerModel(consumer.BroadCasting))
	}
	if c.Settings["ConsumeFromWhere"] == "CONSUME_FROM_FIRST_OFFSET" {
		options = append(options, consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	}
	if limit, err := strconv.Atoi(c.Settings["MaxReconsumeTimes"]); err == nil {
		options = append(options, consumer.WithMaxReconsumeTimes(int32(limit)))
	}
	if c.Trace {
		options = append(options, consumer.WithTrace(c.traceConfig()))
	}
	return options
}

func (c command) selector() consumer.MessageSelector {
	if c.SQL {
		return consumer.MessageSelector{Type: consumer.SQL92, Expression: c.Expression}
	}
	return consumer.MessageSelector{Type: consumer.TAG, Expression: c.Expression}
}

func reply(c command, request *primitive.MessageExt) {
	message, err := consumer.CreateReplyMessage(request, nil)
	if err == nil {
		message.Body = append([]byte("reply to "), request.Body...) // CreateReplyMessage of 2.1.2 drops the body that it is given.
		_, err = find[rocketmq.Producer](c.Replier).SendSync(background, message)
	}
	if err != nil {
		report(object{"event": "error", "name": c.Name, "error": err.Error()})
	}
}

func (c command) listen(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	if hold, isHeld := holds.Load(c.Name); isHeld {
		<-hold.(chan struct{})
	}
	message, source := messages[0], ""
	if call, exists := primitive.GetConsumerCtx(ctx); exists {
		source = call.MQ.Topic
	}
	if failures, _ := strconv.Atoi(message.GetProperty("failures")); int(message.ReconsumeTimes) >= failures {
		report(object{"event": "consumed", "name": c.Name, "source": source, "message": describe(message)})
		if c.Replier != "" {
			reply(c, message)
		}
		return consumer.ConsumeSuccess, nil
	}
	report(object{"event": "failed", "name": c.Name, "source": source, "message": describe(message)})
	if c.Kind == "orderly" {
		return consumer.SuspendCurrentQueueAMoment, nil
	}
	if concurrent, exists := primitive.GetConcurrentlyCtx(ctx); exists {
		concurrent.DelayLevelWhenNextConsume, _ = strconv.Atoi(message.GetProperty("retryLevel"))
	}
	return consumer.ConsumeRetryLater, nil
}

// poller is this client's counterpart of the lite pull consumer of Java.
type poller struct {
	rocketmq.PullConsumer
	command
	stop chan struct{}
}

func (p poller) Start() error {
	if err := p.PullConsumer.Start(); err != nil {
		return err
	}
	go func() {
		for {
			select {
			case <-p.stop:
				return
			default:
			}
			if polled, err := p.Poll(background, 200*time.Millisecond); err == nil {
				for _, message := range polled.GetMsgList() {
					report(object{"event": "consumed", "name": p.Name, "message": describe(message)})
				}
				p.ACK(background, polled, consumer.ConsumeSuccess)
			}
		}
	}()
	return nil
}

func (p poller) Shutdown() error {
	p.stop <- struct{}{}
	return p.PullConsumer.Shutdown()
}

func newClient(c command) (client, error) {
	switch c.Kind {
	case "producer", "transactional":
		return newProducer(c)
	case "push", "orderly":
		push, err := rocketmq.NewPushConsumer(consumerOptions(c)...)
		if err != nil {
			return nil, err
		}
		if c.SecondTopic != "" {
			if err := push.Subscribe(c.SecondTopic, consumer.MessageSelector{}, c.listen); err != nil {
				return nil, err
			}
		}
		return push, push.Subscribe(c.Topic, c.selector(), c.listen)
	case "lite":
		pull, err := rocketmq.NewPullConsumer(consumerOptions(c)...)
		if err != nil {
			return nil, err
		}
		return poller{pull, c, make(chan struct{})}, pull.Subscribe(c.Topic, c.selector())
	}
	return nil, fmt.Errorf("there is no client of the kind %s", c.Kind)
}

// ---- Sending

func sendOne(c command, d draft, done func(object)) {
	message := d.message()
	if d.Selector != nil {
		selectors.Store(message, *d.Selector)
		defer selectors.Delete(message)
	}
	var err error
	switch c.Kind {
	case "sync":
		done(describeSend(find[rocketmq.Producer](c.Name).SendSync(background, message)))
	case "async":
		err = find[rocketmq.Producer](c.Name).SendAsync(background,
			func(_ context.Context, result *primitive.SendResult, err error) { done(describeSend(result, err)) }, message)
	case "oneway":
		if err = find[rocketmq.Producer](c.Name).SendOneWay(background, message); err == nil {
			done(object{})
		}
	case "transaction":
		var result *primitive.TransactionSendResult
		if result, err = find[rocketmq.TransactionProducer](c.Name).SendMessageInTransaction(background, message); err == nil {
			done(describeSend(result.SendResult, nil))
		}
	case "request":
		var answer *primitive.Message
		if answer, err = find[rocketmq.Producer](c.Name).Request(background, 20*time.Second, message); err == nil {
			done(object{"reply": object{"topic": answer.Topic, "body": answer.Body, "properties": answer.GetProperties()}})
		}
	default:
		err = fmt.Errorf("there is no send of the kind %s", c.Kind)
	}
	if err != nil {
		done(object{"error": err.Error()})
	}
}

func send(c command) []object {
	if c.Kind == "batch" {
		var batch []*primitive.Message
		for _, d := range c.Messages {
			batch = append(batch, d.message())
		}
		return []object{describeSend(find[rocketmq.Producer](c.Name).SendSync(background, batch...))}
	}
	results := make([]object, len(c.Messages))
	var pending sync.WaitGroup
	for i, d := range c.Messages {
		pending.Add(1)
		sendOne(c, d, func(result object) {
			results[i] = result
			pending.Done()
		})
	}
	pending.Wait()
	return results
}

func obey(c command) (any, error) {
	switch c.Verb {
	case "start":
		started, err := newClient(c)
		if err != nil {
			return nil, err
		}
		clients.Store(c.Name, started)
		return nil, started.Start()
	case "stop":
		return nil, find[client](c.Name).Shutdown()
	case "hold":
		holds.LoadOrStore(c.Name, make(chan struct{}))
		return nil, nil
	case "release":
		if hold, isHeld := holds.LoadAndDelete(c.Name); isHeld {
			close(hold.(chan struct{}))
		}
		return nil, nil
	case "send":
		return send(c), nil
	}
	return nil, fmt.Errorf("there is no command %s", c.Verb)
}

func main() {
	rlog.SetLogLevel("warn")
	for input := json.NewDecoder(os.Stdin); ; {
		var c command
		if input.Decode(&c) != nil {
			return
		}
		go func() {
			if result, err := obey(c); err != nil {
				report(object{"id": c.ID, "error": err.Error()})
			} else {
				report(object{"id": c.ID, "result": result})
			}
		}()
	}
}
