// The official gRPC client as the counterpart of a classic client. It obeys the commands start, stop and send of
// cluster-tests/lib/classic/agent.py, and uses the classic names for the tag, the keys, the message group and the delivery time.
//
// A message with the property `gzip` is sent compressed. One with the property `unacknowledged` is reported as failed.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
)

type object = map[string]any

type draft struct {
	Topic, Tag string
	Body       []byte
	Keys       []string
	Properties map[string]string
}

type command struct {
	ID                                  int
	Verb, Name, Kind, Group, NameServer string
	AccessKey, SecretKey, Topic         string
	Messages                            []draft
}

var (
	producers, stoppers sync.Map // by name
	outputLock          sync.Mutex
	background          = context.Background()
)

func report(line object) {
	outputLock.Lock()
	defer outputLock.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		panic(err)
	}
}

// compress does what the protocol allows a producer to do. This client never compresses by itself.
func compress(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, next grpc.UnaryInvoker, options ...grpc.CallOption) error {
	if send, isSend := request.(*v2.SendMessageRequest); isSend {
		for _, message := range send.Messages {
			if message.UserProperties["gzip"] == "" || message.SystemProperties.BodyEncoding == v2.Encoding_GZIP {
				continue
			}
			var packed bytes.Buffer
			writer := gzip.NewWriter(&packed)
			if _, err := writer.Write(message.Body); errors.Join(err, writer.Close()) != nil {
				return errors.New("the body cannot be compressed")
			}
			message.Body, message.SystemProperties.BodyEncoding = packed.Bytes(), v2.Encoding_GZIP
		}
	}
	return next(ctx, method, request, response, conn, options...)
}

func (d draft) message() *rmq.Message {
	message := &rmq.Message{Topic: d.Topic, Body: d.Body}
	message.SetTag(d.Tag)
	message.SetKeys(d.Keys...)
	for name, value := range d.Properties {
		switch name {
		case "__SHARDINGKEY":
			message.SetMessageGroup(value)
		case "TIMER_DELIVER_MS":
			due, _ := strconv.ParseInt(value, 10, 64)
			message.SetDelayTimestamp(time.UnixMilli(due))
		default:
			message.AddProperty(name, value)
		}
	}
	return message
}

func describe(view *rmq.MessageView) object {
	properties := map[string]string{"KEYS": strings.Join(view.GetKeys(), " ")}
	maps.Copy(properties, view.GetProperties())
	if view.GetTag() != nil {
		properties["TAGS"] = *view.GetTag()
	}
	if view.GetMessageGroup() != nil {
		properties["__SHARDINGKEY"] = *view.GetMessageGroup()
	}
	return object{"topic": view.GetTopic(), "body": view.GetBody(), "flag": 0, "properties": properties, "id": view.GetMessageId()}
}

func (c command) config() *rmq.Config {
	return &rmq.Config{Endpoint: c.NameServer, ConsumerGroup: c.Group,
		Credentials: &credentials.SessionCredentials{AccessKey: c.AccessKey, AccessSecret: c.SecretKey}}
}

func startProducer(c command) error {
	undecided := &rmq.TransactionChecker{Check: func(*rmq.MessageView) rmq.TransactionResolution { return rmq.UNKNOWN }}
	producer, err := rmq.NewProducer(c.config(), rmq.WithTopics(c.Topic), rmq.WithTransactionChecker(undecided))
	if err != nil {
		return err
	}
	producers.Store(c.Name, producer)
	stoppers.Store(c.Name, producer.GracefulStop)
	return producer.Start()
}

func receive(c command, consumer rmq.SimpleConsumer) {
	views, _ := consumer.Receive(background, 16, 60*time.Second) // An empty result is an error too.
	for _, view := range views {
		if view.GetProperties()["unacknowledged"] != "" {
			report(object{"event": "failed", "name": c.Name, "message": describe(view)})
			continue
		}
		// The report comes first, because the acknowledgement releases the next message of a message group.
		report(object{"event": "consumed", "name": c.Name, "message": describe(view)})
		if err := consumer.Ack(background, view); err != nil {
			report(object{"event": "error", "name": c.Name, "error": err.Error()})
		}
	}
}

func startConsumer(c command) error {
	consumer, err := rmq.NewSimpleConsumer(c.config(), rmq.WithSimpleAwaitDuration(5*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{c.Topic: rmq.SUB_ALL}))
	if err == nil {
		err = consumer.Start()
	}
	if err != nil {
		return err
	}
	stop := make(chan struct{})
	stoppers.Store(c.Name, func() error {
		stop <- struct{}{}
		return consumer.GracefulStop()
	})
	go func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
				receive(c, consumer)
			}
		}
	}()
	return nil
}

func sendOne(producer rmq.Producer, kind string, d draft) ([]*rmq.SendReceipt, error) {
	if kind != "transaction" {
		return producer.Send(background, d.message())
	}
	transaction := producer.BeginTransaction()
	receipts, err := producer.SendWithTransaction(background, d.message(), transaction)
	if err != nil {
		return nil, err
	}
	if d.Properties["local"] == "commit" {
		return receipts, transaction.Commit()
	}
	return receipts, transaction.RollBack()
}

func obey(c command) (results []object, err error) {
	switch {
	case c.Verb == "send":
		producer, _ := producers.Load(c.Name)
		for _, d := range c.Messages {
			if receipts, err := sendOne(producer.(rmq.Producer), c.Kind, d); err != nil {
				results = append(results, object{"error": err.Error()})
			} else {
				results = append(results, object{"id": receipts[0].MessageID})
			}
		}
		return results, nil
	case c.Verb == "stop":
		stop, _ := stoppers.Load(c.Name)
		return nil, stop.(func() error)()
	case c.Kind == "push" || c.Kind == "orderly":
		return nil, startConsumer(c)
	}
	return nil, startProducer(c)
}

func main() {
	os.Setenv(rmq.CLIENT_LOG_ROOT, ".")
	rmq.ResetLogger()
	rmq.EnableSsl = false
	newClient := rmq.NewRpcClient
	rmq.NewRpcClient = func(target string, options ...rmq.RpcClientOption) (rmq.RpcClient, error) {
		compressing := rmq.WithRpcClientConnOption(rmq.WithDialOptions(grpc.WithChainUnaryInterceptor(compress)))
		return newClient(target, append(options, compressing)...)
	}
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
