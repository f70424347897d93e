// The official Go client does what it is told and says what happened, in the words of cluster-tests/lib/application/agent.py.
// usage: agent ENDPOINTS ACCESS_KEY SECRET_KEY OUT
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

var (
	out                                              *os.File
	producer                                         rmq.Producer
	consumers, views, transactions, decisions, calls sync.Map
	resolutions                                      = map[any]rmq.TransactionResolution{"commit": rmq.COMMIT, "rollback": rmq.ROLLBACK, "unknown": rmq.UNKNOWN}
)

func say(words ...any) {
	fmt.Fprintln(out, strings.ReplaceAll(fmt.Sprintln(words...), "\n", " "))
}

func get[T any](table *sync.Map, key string) T {
	value, _ := table.Load(key)
	return value.(T)
}

func number(word string) int64 {
	n, _ := strconv.ParseInt(word, 10, 64)
	return n
}

func config(group string) *rmq.Config {
	return &rmq.Config{Endpoint: os.Args[1], ConsumerGroup: group, Credentials: &credentials.SessionCredentials{AccessKey: os.Args[2], AccessSecret: os.Args[3]}}
}

func word(view *rmq.MessageView) string {
	group, due := "", int64(0)
	if view.GetMessageGroup() != nil {
		group = *view.GetMessageGroup()
	}
	if view.GetDeliveryTimestamp() != nil {
		due = view.GetDeliveryTimestamp().UnixMilli()
	}
	return fmt.Sprintf("%s,%s,%s,%d,%s,%d", view.GetBody(), view.GetMessageId(), view.GetReceiptHandle(), view.GetDeliveryAttempt(), group, due)
}

func check(view *rmq.MessageView) rmq.TransactionResolution {
	decision, _ := decisions.LoadOrStore(string(view.GetBody()), "unknown")
	say("checked", string(view.GetBody()), decision)
	return resolutions[decision]
}

func listen(group string, view *rmq.MessageView) rmq.ConsumerResult {
	count, _ := calls.LoadOrStore(group+string(view.GetBody()), new(atomic.Int32))
	if count.(*atomic.Int32).Add(1) <= int32(view.GetBody()[0]-'0') {
		say("pushed", group, word(view), "failure")
		return rmq.FAILURE
	}
	say("pushed", group, word(view), "success")
	return rmq.SUCCESS
}

func receipt(receipts []*rmq.SendReceipt, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return receipts[0].MessageID + " " + receipts[0].RecallHandle, nil
}

func obey(verb string, a []string) (answer string, err error) {
	ctx := context.Background()
	switch verb {
	case "producer":
		if producer, err = rmq.NewProducer(config(""), rmq.WithTopics(a...), rmq.WithTransactionChecker(&rmq.TransactionChecker{Check: check})); err != nil {
			return "", err
		}
		return "", producer.Start()
	case "send":
		message := &rmq.Message{Topic: a[0], Body: []byte(a[1])}
		if a[2] != "-" {
			message.SetMessageGroup(a[2])
		}
		if a[3] != "0" {
			message.SetDelayTimestamp(time.UnixMilli(number(a[3])))
		}
		return receipt(producer.Send(ctx, message))
	case "recall":
		return producer.Recall(ctx, a[0], a[1])
	case "begin":
		transaction := producer.BeginTransaction()
		transactions.Store(a[1], transaction)
		return receipt(producer.SendWithTransaction(ctx, &rmq.Message{Topic: a[0], Body: []byte(a[1])}, transaction))
	case "decide":
		decisions.Store(a[0], a[1])
		return "", nil
	case "commit":
		return "", get[rmq.Transaction](&transactions, a[0]).Commit()
	case "rollback":
		return "", get[rmq.Transaction](&transactions, a[0]).RollBack()
	case "push":
		consumer, err := rmq.NewPushConsumer(config(a[0]), rmq.WithPushAwaitDuration(5*time.Second),
			rmq.WithPushSubscriptionExpressions(map[string]*rmq.FilterExpression{a[1]: rmq.SUB_ALL}),
			rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: func(view *rmq.MessageView) rmq.ConsumerResult { return listen(a[0], view) }}))
		if err != nil {
			return "", err
		}
		return "", consumer.Start()
	case "simple":
		consumer, err := rmq.NewSimpleConsumer(config(a[0]), rmq.WithSimpleAwaitDuration(5*time.Second),
			rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{a[1]: rmq.SUB_ALL}))
		if err != nil {
			return "", err
		}
		consumers.Store(a[0], consumer)
		return "", consumer.Start()
	case "receive":
		got, err := get[rmq.SimpleConsumer](&consumers, a[0]).Receive(ctx, int32(number(a[2])), time.Duration(number(a[3]))*time.Millisecond)
		if err != nil && !strings.Contains(err.Error(), "MESSAGE_NOT_FOUND") {
			return "", err
		}
		for _, view := range got {
			views.Store(view.GetReceiptHandle(), view)
			answer += word(view) + " "
		}
		return answer, nil
	case "ack":
		return "", get[rmq.SimpleConsumer](&consumers, a[0]).Ack(ctx, get[*rmq.MessageView](&views, a[1]))
	case "hide":
		return "", get[rmq.SimpleConsumer](&consumers, a[0]).ChangeInvisibleDuration(get[*rmq.MessageView](&views, a[1]), time.Duration(number(a[2]))*time.Millisecond)
	}
	return "", errors.New("no such verb")
}

func main() {
	os.Setenv(rmq.CLIENT_LOG_ROOT, ".")
	rmq.ResetLogger()
	rmq.EnableSsl = false
	var err error
	if out, err = os.OpenFile(os.Args[4], os.O_WRONLY, 0); err != nil {
		panic(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		go func() {
			if answer, err := obey(words[1], words[2:]); err != nil {
				say(words[0], "error", err)
			} else {
				say(words[0], "ok", answer)
			}
		}()
	}
}
