// Sends or receives for the run over three retentions, by the official Go client; each line of its history is `WHAT NUMBER MS`.
// usage: retention send ENDPOINT ACCESS_KEY SECRET_KEY TOPIC HISTORY STOPFILE THREADS PAUSE_MS BYTES
//
//	retention read ENDPOINT ACCESS_KEY SECRET_KEY TOPIC HISTORY STOPFILE GROUP       until STOPFILE is there and nothing comes any more
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

const (
	readers   = 16
	silenceMs = 8000 // longer than a round of polls over all shards
	noise     = 32 << 20
)

var (
	out      *bufio.Writer
	outLock  sync.Mutex
	stopped  atomic.Bool
	lastNews atomic.Int64
	bodies   = make([]byte, noise) // what no compression makes smaller; the same in each process
)

func now() int64 { return time.Now().UnixMilli() }

func write(what string, n int, more string) {
	outLock.Lock()
	defer outLock.Unlock()
	fmt.Fprintf(out, "%s %d %d%s\n", what, n, now(), more)
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// The body of message n: somewhere in the noise, of half to one and a half of `size`.
func body(n, size int) []byte {
	begin := n * 7919 * 64 % (noise - 2*size)
	return bodies[begin : begin+size/2+n%size]
}

func send(producer rmq.Producer, topic string, next *atomic.Int64, pause time.Duration, size int) {
	for !stopped.Load() {
		n := int(next.Add(1))
		message := &rmq.Message{Topic: topic, Body: body(n, size)}
		message.AddProperty("n", strconv.Itoa(n))
		message.AddProperty("size", strconv.Itoa(size))
		write("send", n, "")
		if _, err := producer.Send(context.Background(), message); err != nil {
			write("refused", n, " "+strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			write("sent", n, "")
		}
		time.Sleep(pause)
	}
}

func take(consumer rmq.SimpleConsumer, view *rmq.MessageView) {
	n, err := strconv.Atoi(view.GetProperties()["n"])
	size, errSize := strconv.Atoi(view.GetProperties()["size"])
	if err != nil || errSize != nil || !bytes.Equal(view.GetBody(), body(n, size)) {
		write("broken", n, "")
	}
	write("got", n, "")
	lastNews.Store(now())
	if err := consumer.Ack(context.Background(), view); err != nil {
		write("unacked", n, "")
	}
}

func read(consumer rmq.SimpleConsumer) {
	for !stopped.Load() || now()-lastNews.Load() < silenceMs {
		// Invisible for less than the retention: a delivery whose answer is lost has to come again before it expires.
		views, err := consumer.Receive(context.Background(), 32, 10*time.Second)
		if err != nil && !strings.Contains(err.Error(), "MESSAGE_NOT_FOUND") {
			time.Sleep(50 * time.Millisecond)
		}
		for _, view := range views {
			take(consumer, view)
		}
	}
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	check(err)
	return n
}

func main() {
	args := os.Args
	check(os.Setenv(rmq.CLIENT_LOG_ROOT, filepath.Dir(args[6])))
	rmq.ResetLogger()
	file, err := os.Create(args[6])
	check(err)
	out = bufio.NewWriter(file)
	for random, i := rand.New(rand.NewPCG(1, 2)), 0; i < noise; i++ {
		bodies[i] = byte(random.Uint32())
	}
	config := &rmq.Config{Endpoint: args[2], Credentials: &credentials.SessionCredentials{AccessKey: args[3], AccessSecret: args[4]}}
	var work sync.WaitGroup
	if args[1] == "send" {
		producer, err := rmq.NewProducer(config, rmq.WithTopics(args[5]))
		check(err)
		check(producer.Start())
		var next atomic.Int64
		for range number(args[8]) {
			work.Add(1)
			go func() {
				defer work.Done()
				send(producer, args[5], &next, time.Duration(number(args[9]))*time.Millisecond, number(args[10]))
			}()
		}
	} else {
		config.ConsumerGroup = args[8]
		consumer, err := rmq.NewSimpleConsumer(config, rmq.WithSimpleAwaitDuration(time.Second),
			rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{args[5]: rmq.SUB_ALL}))
		check(err)
		check(consumer.Start())
		lastNews.Store(now())
		for range readers {
			work.Add(1)
			go func() { defer work.Done(); read(consumer) }()
		}
	}
	for !stopped.Load() {
		_, err := os.Stat(args[7])
		if err == nil {
			lastNews.Store(now())
			stopped.Store(true)
		}
		outLock.Lock()
		check(out.Flush())
		outLock.Unlock()
		time.Sleep(100 * time.Millisecond)
	}
	work.Wait()
	check(out.Flush())
	check(file.Close())
	os.Exit(0) // its own threads know no end
}
