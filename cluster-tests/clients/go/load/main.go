// Load by the official Go client with a history of what it asked and heard, for the chaos runs.
// usage: load ENDPOINT ACCESS_KEY SECRET_KEY TOPIC GROUP HISTORY.JSONL STOPFILE [SECONDS]
// With SECONDS a push consumer receives, and waits so long behind the last send for what did not come.
package main

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

const consumers = 8

var (
	producers       = 8
	ahead     int64 = 2000 // producers wait when consumers are so many messages behind: all must be received in the end
	out       *bufio.Writer
	outLock   sync.Mutex
	sent, got sync.Map
	left      sync.Map     // not acknowledged, to come again
	behind    atomic.Int64 // messages sent and not yet received
	stopped   atomic.Bool
	lastNews  atomic.Int64
	unsafe    = regexp.MustCompile(`[^ -~]|["\\]`)
)

func now() int64 { return time.Now().UnixMilli() }

func write(format string, values ...any) {
	outLock.Lock()
	defer outLock.Unlock()
	fmt.Fprintf(out, format+"\n", values...)
}

func text(err error) string {
	s := unsafe.ReplaceAllString(err.Error(), "'")
	return s[:min(120, len(s))]
}

func body(n int) string {
	s := strconv.Itoa(n) + ":"
	return s + strings.Repeat(strconv.Itoa(n%10), max(0, 20+n%3000-len(s)))
}

// Our receipts say where a message stands: shard at 26, queue at 34, offset at 38, attempt at 46.
func place(view *rmq.MessageView) string {
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(view.GetReceiptHandle(), "="))
	if err != nil || len(raw) < 50 {
		panic("a receipt that is none: " + view.GetReceiptHandle())
	}
	le := binary.LittleEndian
	return fmt.Sprintf(`"place":"%d/%d","offset":%d,"attempt":%d`, le.Uint64(raw[26:]), le.Uint32(raw[34:]), le.Uint64(raw[38:]), le.Uint32(raw[46:]))
}

func produce(producer rmq.Producer, topic string, next *atomic.Int64) {
	pause, _ := time.ParseDuration(os.Getenv("TIDE_LOAD_PAUSE_MS") + "ms") // after each send
	for !stopped.Load() {
		if behind.Load() > ahead {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		n := int(next.Add(1))
		message := &rmq.Message{Topic: topic, Body: []byte(body(n))}
		message.AddProperty("n", strconv.Itoa(n))
		write(`{"t":"send","n":%d,"at":%d}`, n, now())
		receipts, err := producer.Send(context.Background(), message)
		if err != nil {
			write(`{"t":"uncertain","n":%d,"at":%d,"text":"%s"}`, n, now(), text(err))
			time.Sleep(20 * time.Millisecond)
			continue
		}
		sent.Store(n, true)
		behind.Add(1)
		write(`{"t":"sent","n":%d,"offset":%d,"at":%d}`, n, receipts[0].Offset, now())
		time.Sleep(pause)
	}
}

func gotAll() bool {
	all := true
	left.Range(func(_, _ any) bool {
		all = false
		return false
	})
	if !all {
		return false
	}
	sent.Range(func(n, _ any) bool {
		_, all = got.Load(n)
		return all
	})
	return all
}

func take(consumer rmq.SimpleConsumer, view *rmq.MessageView, started int64) {
	n, err := strconv.Atoi(view.GetProperties()["n"])
	if err != nil {
		n = -1
	}
	stands := place(view)
	if _, again := got.Swap(n, true); !again {
		behind.Add(-1)
	}
	lastNews.Store(now())
	write(`{"t":"got","n":%d,%s,"told":%d,"started":%d,"at":%d,"good":%t}`, n, stands, view.GetDeliveryAttempt(), started, now(), string(view.GetBody()) == body(n))
	if n%50 == 9 && view.GetDeliveryAttempt() == 1 {
		left.Store(n, true)
		return
	}
	left.Delete(n)
	// After a restart of its node, this client's Ack can hide an expired handle, so nil proves nothing.
	answer := "unknown"
	if err := consumer.Ack(context.Background(), view); err != nil {
		answer = text(err)
	}
	write(`{"t":"ack-uncertain","n":%d,%s,"at":%d,"text":"%s"}`, n, stands, now(), answer)
}

func consume(consumer rmq.SimpleConsumer) {
	for {
		started := now()
		views, err := consumer.Receive(context.Background(), 16, 10*time.Second)
		if err != nil && !strings.Contains(err.Error(), "MESSAGE_NOT_FOUND") {
			write(`{"t":"receive-error","at":%d,"text":"%s"}`, now(), text(err))
			time.Sleep(50 * time.Millisecond)
		}
		for _, view := range views {
			take(consumer, view, started)
		}
		silence := now() - lastNews.Load()
		if stopped.Load() && (silence > 45000 || (silence > 13000 && gotAll())) {
			return
		}
	}
}

func takePushed(view *rmq.MessageView) rmq.ConsumerResult {
	n, err := strconv.Atoi(view.GetProperties()["n"])
	if err != nil {
		n = -1
	}
	write(`{"t":"got","n":%d,%s,"at":%d,"good":%t}`, n, place(view), now(), string(view.GetBody()) == body(n))
	if _, again := got.Swap(n, true); !again {
		behind.Add(-1)
	}
	return rmq.SUCCESS
}

// Until all has come, or it is too late.
func awaitAll(seconds string) {
	wait, err := time.ParseDuration(seconds + "s")
	check(err)
	for since := time.Now(); !gotAll() && time.Since(since) < wait; {
		time.Sleep(100 * time.Millisecond)
	}
}

func startPush(config *rmq.Config, all map[string]*rmq.FilterExpression) {
	consumer, err := rmq.NewPushConsumer(config, rmq.WithPushAwaitDuration(5*time.Second), rmq.WithPushSubscriptionExpressions(all),
		rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: takePushed}))
	check(err)
	check(consumer.Start())
}

func startSimple(config *rmq.Config, all map[string]*rmq.FilterExpression) rmq.SimpleConsumer {
	consumer, err := rmq.NewSimpleConsumer(config, rmq.WithSimpleAwaitDuration(2*time.Second), rmq.WithSimpleSubscriptionExpressions(all))
	check(err)
	check(consumer.Start())
	return consumer
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func main() {
	args := os.Args
	check(os.Setenv(rmq.CLIENT_LOG_ROOT, filepath.Dir(args[6])))
	rmq.ResetLogger()
	file, err := os.Create(args[6])
	check(err)
	out = bufio.NewWriter(file)
	config := &rmq.Config{Endpoint: args[1], ConsumerGroup: args[5], Credentials: &credentials.SessionCredentials{AccessKey: args[2], AccessSecret: args[3]}}
	producer, err := rmq.NewProducer(config, rmq.WithTopics(args[4]))
	check(err)
	check(producer.Start())
	all := map[string]*rmq.FilterExpression{args[4]: rmq.SUB_ALL}
	var next atomic.Int64
	var work, producing sync.WaitGroup
	if len(args) > 8 {
		producers, ahead = 16, 500 // what waits behind others is not late
		startPush(config, all)
	} else {
		consumer := startSimple(config, all)
		for range consumers {
			work.Add(1)
			go func() { defer work.Done(); consume(consumer) }()
		}
	}
	for range producers {
		producing.Add(1)
		go func() { defer producing.Done(); produce(producer, args[4], &next) }()
	}
	work.Add(1)
	go func() {
		defer work.Done()
		producing.Wait() // a send may be acknowledged after the stop
		if len(args) > 8 {
			awaitAll(args[8])
		}
	}()
	for !stopped.Load() {
		_, err := os.Stat(args[7])
		stopped.Store(err == nil)
		outLock.Lock()
		check(out.Flush())
		outLock.Unlock()
		time.Sleep(100 * time.Millisecond)
	}
	lastNews.Store(now())
	work.Wait()
	check(out.Flush())
	check(file.Close())
	os.Exit(0) // its own threads know no end
}
