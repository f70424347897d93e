# Go 1.27 or later
# shellcheck shell=bash
go mod init demo && go get github.com/apache/rocketmq-client-go/v2@v2.1.2
cat >main.go <<'END'
package main

import (
	"context"
	"fmt"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	rlog.SetLogLevel("error")
	nameServer := primitive.NamesrvAddr{"@ENDPOINT@"}
	credentials := primitive.Credentials{AccessKey: "@ACCESS_KEY@", SecretKey: "@SECRET_KEY@"}
	sender, err := rocketmq.NewProducer(producer.WithNameServer(nameServer), producer.WithCredentials(credentials))
	check(err)
	check(sender.Start())
	defer sender.Shutdown()
	result, err := sender.SendSync(context.Background(), primitive.NewMessage("@TOPIC@", []byte("hello from Go")).WithTag("classic-go"))
	check(err)
	fmt.Println("sent", result.MsgID)

	received := make(chan bool, 1)
	receiver, err := rocketmq.NewPushConsumer(consumer.WithNameServer(nameServer), consumer.WithCredentials(credentials),
		consumer.WithGroupName("@GROUP@-classic-go"), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	check(err)
	check(receiver.Subscribe("@TOPIC@", consumer.MessageSelector{Type: consumer.TAG, Expression: "classic-go"},
		func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, message := range messages {
				fmt.Println("received", message.MsgId, string(message.Body))
				if message.MsgId == result.MsgID {
					received <- true
				}
			}
			return consumer.ConsumeSuccess, nil
		}))
	check(receiver.Start())
	defer receiver.Shutdown()
	<-received
}
END
go run .
