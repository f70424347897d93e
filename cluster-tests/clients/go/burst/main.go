// Bursts by the official Go client: all messages of one are sent at once.
// usage: burst ENDPOINT ACCESS_KEY SECRET_KEY [COUNT BYTES]...
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func check(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	check(err)
	return n
}

func main() {
	os.Setenv(rmq.CLIENT_LOG_ROOT, ".")
	rmq.ResetLogger()
	patient := func(config *rmq.Config, options ...rmq.ClientOption) (rmq.Client, error) {
		return rmq.NewClient(config, append(options, rmq.WithQueryRouteTimeout(2*time.Minute))...)
	}
	producer, err := rmq.NewProducer(&rmq.Config{Endpoint: os.Args[1],
		Credentials: &credentials.SessionCredentials{AccessKey: os.Args[2], AccessSecret: os.Args[3]}},
		rmq.WithTopics("demo"), rmq.WithMaxAttempts(1), rmq.WithClientFunc(patient))
	check(err)
	check(producer.Start())
	for at := 4; at < len(os.Args); at += 2 {
		count, body := number(os.Args[at]), make([]byte, number(os.Args[at+1]))
		ends := make(chan error)
		for i := 0; i < count; i++ {
			go func() {
				_, err := producer.Send(context.Background(), &rmq.Message{Topic: "demo", Body: body})
				ends <- err
			}()
		}
		for i := 0; i < count; i++ {
			check(<-ends)
		}
	}
}
