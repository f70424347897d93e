// The official Go client, unchanged, through the checks of cluster-tests/e2e/clients/send-receive.d/checks.txt.
// usage: e2e ENDPOINT ACCESS_KEY SECRET_KEY COUNT
package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

const bodyMax = 4<<20 - 8192 // a frame of 4 MiB is the limit of gRPC in Go

var (
	sizes          = []int{1, 2, 3, 7, 64, 100, 255, 256, 257, 500, 1000, 1023, 1024, 1025, 1500, 2048}
	tags           = []string{"red", "green", "blue", "TagA", ""}
	passed, failed int
	excuses        atomic.Int32
	outOfTime      = regexp.MustCompile(`(?i)deadline|time.?out|timed out`)
)

// The messages are those of corpus.js.
func body(i int) []byte {
	size := sizes[i%len(sizes)]
	switch {
	case i%2500 == 11:
		size = bodyMax
	case i%1000 == 7:
		size = 1 << 20
	case i%500 == 3:
		size = 300000 + i%977
	case i%100 == 1:
		size = 65536 - 3 + i%7
	}
	out := make([]byte, size)
	for j := range out {
		out[j] = byte(i*31 + j*7 + (j >> 8))
	}
	return out
}

func config(group, secret string) *rmq.Config {
	return &rmq.Config{Endpoint: os.Args[1], ConsumerGroup: group,
		Credentials: &credentials.SessionCredentials{AccessKey: os.Args[2], AccessSecret: secret}}
}

func check(name, complaint string) {
	if complaint == "" {
		passed++
		fmt.Println("ok - go: " + name)
	} else {
		failed++
		fmt.Println("not ok - go: " + name + ": " + complaint)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func newProducer(topic, secret string) (rmq.Producer, error) {
	producer, err := rmq.NewProducer(config("", secret), rmq.WithTopics(topic))
	if err != nil {
		return nil, err
	}
	return producer, producer.Start()
}

func sendAll(topic string, count int) map[string]int {
	producer, err := newProducer(topic, os.Args[3])
	must(err)
	defer producer.GracefulStop()
	ids := make(map[string]int)
	var mutex sync.Mutex
	var workers sync.WaitGroup
	work := make(chan int)
	for w := 0; w < 16; w++ {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for i := range work {
				message := &rmq.Message{Topic: topic, Body: body(i)}
				if tag := tags[i%len(tags)]; tag != "" {
					message.SetTag(tag)
				}
				if i%3 == 1 {
					message.SetKeys(fmt.Sprintf("key-%d", i))
				} else if i%3 == 2 {
					message.SetKeys(fmt.Sprintf("key-%d", i), fmt.Sprintf("schlüssel-%d", i))
				}
				message.AddProperty("i", strconv.Itoa(i))
				message.AddProperty("grüße", fmt.Sprintf("welt-%d-世界-😀", i))
				receipts, err := producer.Send(context.Background(), message)
				must(err)
				mutex.Lock()
				ids[receipts[0].MessageID] = i
				mutex.Unlock()
			}
		}()
	}
	for i := 0; i < count; i++ {
		work <- i
	}
	close(work)
	workers.Wait()
	return ids
}

func number(view *rmq.MessageView) int {
	i, err := strconv.Atoi(view.GetProperties()["i"])
	must(err)
	return i
}

func difference(view *rmq.MessageView) string {
	i := number(view)
	tag := ""
	if view.GetTag() != nil {
		tag = *view.GetTag()
	}
	switch {
	case !bytes.Equal(view.GetBody(), body(i)):
		return fmt.Sprintf("message %d: body of %d bytes differs", i, len(view.GetBody()))
	case tag != tags[i%len(tags)]:
		return fmt.Sprintf("message %d: tag %q", i, tag)
	case len(view.GetKeys()) != i%3:
		return fmt.Sprintf("message %d: keys %v", i, view.GetKeys())
	case view.GetProperties()["grüße"] != fmt.Sprintf("welt-%d-世界-😀", i):
		return fmt.Sprintf("message %d: property %q", i, view.GetProperties()["grüße"])
	}
	return ""
}

// collector gathers deliveries until all came, or for 30 s nothing new.
type collector struct {
	mutex   sync.Mutex
	count   int
	seen    map[int]string
	trouble []string
	last    time.Time
}

func (c *collector) take(view *rmq.MessageView) {
	i, complaint := number(view), difference(view)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if complaint != "" {
		c.trouble = append(c.trouble, complaint)
	}
	if _, twice := c.seen[i]; (twice || view.GetDeliveryAttempt() != 1) && !excused() {
		c.trouble = append(c.trouble, fmt.Sprintf("message %d: attempt %d, came before: %v", i, view.GetDeliveryAttempt(), twice))
	}
	c.seen[i] = view.GetMessageId()
	c.last = time.Now()
}

func (c *collector) over() bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return len(c.seen) >= c.count || time.Since(c.last) > 30*time.Second
}

func (c *collector) verdict(ids map[string]int) string {
	if len(ids) != c.count {
		c.trouble = append(c.trouble, fmt.Sprintf("%d sends have %d ids", c.count, len(ids)))
	}
	for id, i := range ids {
		if c.seen[i] != id {
			c.trouble = append(c.trouble, fmt.Sprintf("message %d did not come", i))
		}
	}
	return first(c.trouble)
}

func first(trouble []string) string {
	if len(trouble) > 3 {
		return fmt.Sprintf("%d complaints, first: %s", len(trouble), strings.Join(trouble[:3], "; "))
	}
	return strings.Join(trouble, "; ")
}

func newCollector(count int) *collector {
	return &collector{count: count, seen: make(map[int]string), last: time.Now()}
}

func consumer(topic, group, tag string, await time.Duration) rmq.SimpleConsumer {
	expressions := map[string]*rmq.FilterExpression{topic: rmq.NewFilterExpression(tag)}
	consumer, err := rmq.NewSimpleConsumer(config(group, os.Args[3]), rmq.WithSimpleAwaitDuration(await),
		rmq.WithSimpleSubscriptionExpressions(expressions))
	must(err)
	must(consumer.Start())
	return consumer
}

// A poll that ran out of time may have had messages: they come a second time, and rightly so. Each such poll
// excuses as many as it could have had; other errors excuse nothing. Nothing there is an error in this client.
func receive(consumer rmq.SimpleConsumer, invisible time.Duration) []*rmq.MessageView {
	const limit = 32
	views, err := consumer.Receive(context.Background(), limit, invisible)
	if err != nil && !strings.Contains(err.Error(), "40401") && !strings.Contains(err.Error(), "MESSAGE_NOT_FOUND") {
		if outOfTime.MatchString(err.Error()) {
			excuses.Add(limit)
		}
		fmt.Println("# go: receive:", err)
		time.Sleep(100 * time.Millisecond)
	}
	return views
}

func excused() bool {
	for left := excuses.Load(); left > 0; left = excuses.Load() {
		if excuses.CompareAndSwap(left, left-1) {
			return true
		}
	}
	return false
}

func simple(topic, group string, count int, ids map[string]int) string {
	c := newCollector(count)
	consumer := consumer(topic, group, "*", 3*time.Second)
	defer consumer.GracefulStop()
	var workers sync.WaitGroup
	for w := 0; w < 8; w++ {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for !c.over() {
				for _, view := range receive(consumer, 20*time.Second) {
					c.take(view)
					must(consumer.Ack(context.Background(), view))
				}
			}
		}()
	}
	workers.Wait()
	return c.verdict(ids)
}

func newPush(topic, group string, listen func(view *rmq.MessageView) rmq.ConsumerResult) rmq.PushConsumer {
	push, err := rmq.NewPushConsumer(config(group, os.Args[3]), rmq.WithPushAwaitDuration(5*time.Second),
		rmq.WithPushSubscriptionExpressions(map[string]*rmq.FilterExpression{topic: rmq.SUB_ALL}),
		rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: listen}))
	must(err)
	must(push.Start())
	return push
}

func pushed(topic, group string, count int, ids map[string]int) string {
	c := newCollector(count)
	push := newPush(topic, group, func(view *rmq.MessageView) rmq.ConsumerResult {
		c.take(view)
		return rmq.SUCCESS
	})
	defer push.GracefulStop()
	for !c.over() {
		time.Sleep(50 * time.Millisecond)
	}
	return c.verdict(ids)
}

// What is not acknowledged comes back with the next attempt after its invisible time; the rest never.
func redelivery(topic, group string) string {
	type delivery struct {
		asked   time.Time
		attempt int32
	}
	ids := sendAll(topic, 20)
	consumer := consumer(topic, group, "*", time.Second)
	defer consumer.GracefulStop()
	var trouble []string
	seen, acked := map[int]delivery{}, map[int]bool{}
	take := func(limit time.Duration, until int) {
		for start := time.Now(); len(acked) != until && time.Since(start) < limit; {
			asked := time.Now() // it is invisible from a later time on
			for _, view := range receive(consumer, 10*time.Second) {
				i, attempt := number(view), view.GetDeliveryAttempt()
				before, again := seen[i]
				if acked[i] {
					trouble = append(trouble, fmt.Sprintf("%d was acknowledged and came again", i))
				}
				if attempt != before.attempt+1 && !excused() {
					trouble = append(trouble, fmt.Sprintf("%d: attempt %d after %d", i, attempt, before.attempt))
				}
				if took := time.Since(before.asked); again && took < 9900*time.Millisecond {
					trouble = append(trouble, fmt.Sprintf("%d came back after %v", i, took))
				}
				seen[i] = delivery{asked, attempt}
				if again || i%2 == 0 {
					must(consumer.Ack(context.Background(), view))
					acked[i] = true
				}
			}
		}
	}
	take(90*time.Second, len(ids))
	if len(acked) != len(ids) {
		trouble = append(trouble, fmt.Sprintf("%d of %d came, %d as often as they should", len(seen), len(ids), len(acked)))
	}
	take(12*time.Second, -1)
	return first(trouble)
}

// A changed invisible time holds: 1 s instead of two minutes.
func changed(topic, group string) string {
	sendAll(topic, 1)
	consumer := consumer(topic, group, "*", 2*time.Second)
	defer consumer.GracefulStop()
	var at time.Time
	for start := time.Now(); time.Since(start) < 100*time.Second; {
		for _, view := range receive(consumer, 2*time.Minute) {
			if view.GetDeliveryAttempt() == 1 {
				at = time.Now()
				must(consumer.ChangeInvisibleDuration(view, time.Second))
				continue
			}
			must(consumer.Ack(context.Background(), view))
			if took := time.Since(at); view.GetDeliveryAttempt() != 2 || took < 950*time.Millisecond {
				return fmt.Sprintf("attempt %d after %v", view.GetDeliveryAttempt(), took)
			}
			return ""
		}
	}
	return "it did not come back"
}

// A listener that fails twice: again by the ladder that every group has, 10 s and 30 s.
func nack(topic, group string) string {
	sendAll(topic, 1)
	type delivery struct {
		at      time.Time
		attempt int32
	}
	deliveries := make(chan delivery, 16)
	var count atomic.Int32
	push := newPush(topic, group, func(view *rmq.MessageView) rmq.ConsumerResult {
		deliveries <- delivery{time.Now(), view.GetDeliveryAttempt()}
		if count.Add(1) < 3 {
			return rmq.FAILURE
		}
		return rmq.SUCCESS
	})
	defer push.GracefulStop()
	var before time.Time
	for n, step := range [][2]time.Duration{{}, {10 * time.Second, 30 * time.Second}, {30 * time.Second, time.Minute}} { // and the next one
		select {
		case now := <-deliveries:
			took := now.at.Sub(before)
			if now.attempt != int32(n+1) || (n > 0 && (took < step[0]-100*time.Millisecond || took > step[1]-100*time.Millisecond)) {
				return fmt.Sprintf("attempt %d after %v, not %v", now.attempt, took, step[0])
			}
			before = now.at
		case <-time.After(step[0] + time.Minute):
			return fmt.Sprintf("attempt %d did not come", n+1)
		}
	}
	return ""
}

// A group of two attempts: then the message is in %DLQ%group, whole, and no longer the group's.
func dead(topic, group string) string {
	var id string
	for sent := range sendAll(topic, 1) {
		id = sent
	}
	failing := consumer(topic, group, "*", 2*time.Second)
	defer failing.GracefulStop()
	attempts := []int32{}
	for until := time.Now().Add(time.Minute); time.Now().Before(until); {
		for _, view := range receive(failing, 30*time.Second) {
			attempts = append(attempts, view.GetDeliveryAttempt())
			must(failing.ChangeInvisibleDuration(view, time.Second))
			if len(attempts) == 2 {
				until = time.Now().Add(5 * time.Second) // would a third come, it were by then
			}
		}
	}
	letters := consumer("%DLQ%"+group, group+"-letters", "*", 2*time.Second)
	defer letters.GracefulStop()
	for start := time.Now(); time.Since(start) < time.Minute; {
		for _, view := range receive(letters, 30*time.Second) {
			must(letters.Ack(context.Background(), view))
			if view.GetMessageId() != id || view.GetDeliveryAttempt() != 1 || difference(view) != "" {
				return fmt.Sprintf("%s, attempt %d, %s", view.GetMessageId(), view.GetDeliveryAttempt(), difference(view))
			}
			if len(attempts) != 2 || attempts[0] != 1 || attempts[1] != 2 {
				return fmt.Sprintf("attempts %v", attempts)
			}
			return ""
		}
	}
	return fmt.Sprintf("no dead letter, attempts %v", attempts)
}

func filtered(topic, group string) string {
	ids := sendAll(topic, 100)
	consumer := consumer(topic, group, "red || blue", time.Second)
	defer consumer.GracefulStop()
	got := 0
	until := time.Now().Add(time.Minute)
	for time.Now().Before(until) {
		if got == 2*len(ids)/5 && time.Until(until) > 3*time.Second {
			until = time.Now().Add(3 * time.Second) // would the others come, it were by now
		}
		for _, view := range receive(consumer, 2*time.Minute) {
			must(consumer.Ack(context.Background(), view))
			if tag := *view.GetTag(); tag != "red" && tag != "blue" {
				return "tag " + tag
			}
			got++
		}
	}
	if got != 2*len(ids)/5 {
		return fmt.Sprintf("%d came", got)
	}
	return ""
}

func refused(topic, secret, code string) string {
	done := make(chan error, 1)
	go func() {
		_, err := newProducer(topic, secret)
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil {
			return "it started"
		}
		if !strings.Contains(err.Error(), "CODE: "+code) {
			return "another error: " + err.Error()
		}
		return ""
	case <-time.After(time.Minute):
		return "no answer in 60 s"
	}
}

func main() {
	os.Setenv("mq.consoleAppender.enabled", "false")
	rmq.ResetLogger()
	count, err := strconv.Atoi(os.Args[4])
	must(err)
	defer func() {
		if broken := recover(); broken != nil {
			fmt.Println("not ok - go:", broken)
			fmt.Printf("%d passed, %d failed\n", passed, failed+1)
			os.Exit(1)
		}
	}()
	topic := func(name string) string { return "e2e-go-" + name }
	ids := sendAll(topic("all"), count)
	checks := []struct {
		name string
		work func() string
	}{
		{"exact set by simple consumers", func() string { return simple(topic("all"), topic("simple"), count, ids) }},
		{"exact set by a push consumer", func() string { return pushed(topic("all"), topic("push"), count, ids) }},
		{"tags filter", func() string { return filtered(topic("tags"), topic("tags")) }},
		{"unacknowledged comes again after its time, acknowledged never", func() string { return redelivery(topic("again"), topic("again")) }},
		{"a changed invisible time holds", func() string { return changed(topic("invisible"), topic("invisible")) }},
		{"a nack comes again by the ladder's first two steps", func() string { return nack(topic("nack"), topic("nack")) }},
		{"after the last attempt it is a dead letter", func() string { return dead(topic("dead"), topic("dead")) }},
	}
	verdicts := make([]string, len(checks))
	for _, part := range [][2]int{{0, 2}, {2, len(checks)}} {
		var all sync.WaitGroup
		for n := part[0]; n < part[1]; n++ {
			all.Add(1)
			go func() {
				defer all.Done()
				verdicts[n] = checks[n].work()
			}()
		}
		all.Wait()
		for n := part[0]; n < part[1]; n++ {
			check(checks[n].name, verdicts[n])
		}
		if part[0] == 0 {
			fmt.Println("# go: from now on it mostly waits")
		}
	}
	check("a wrong secret is refused", refused(topic("all"), "wrong", "UNAUTHORIZED"))
	check("an unknown topic is refused", refused("no-such-topic", os.Args[3], "TOPIC_NOT_FOUND"))
	rmq.EnableSsl = false // for the whole process, so this is the last one
	check("exact set in clear text", simple(topic("clear"), topic("clear"), 200, sendAll(topic("clear"), 200)))
	fmt.Printf("%d passed, %d failed\n", passed, failed)
	if failed > 0 {
		os.Exit(1)
	}
}
