// The connection to one compute node, and the meaning of its status codes.
package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

const (
	callTimeout    = 3 * time.Second // the default of the official clients
	tcpUserTimeout = 18              // the socket option TCP_USER_TIMEOUT
)

type load struct {
	nodes     []*node
	history   *history
	ledger    *ledger
	pace      float64
	lastValue atomic.Uint64
	sending   context.Context // ends when the final read begins
	running   context.Context
	workers   sync.WaitGroup
	ending    sync.Map // the values of transactions that a goroutine is already ending
}

type node struct {
	v2.MessagingServiceClient
	connection *grpc.ClientConn
	headers    metadata.MD
}

// Without a user timeout, TCP backs off for minutes on a cut link, and the generator would measure that instead of the cluster.
func dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { must(syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, 5000)) })
	}}
	return dialer.DialContext(ctx, "tcp", address)
}

func connect(endpoint, accessKey, secretKey string) *node {
	retry := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.5, MaxDelay: 500 * time.Millisecond}
	connection, err := grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(dial), grpc.WithDisableRetry(), grpc.WithInitialWindowSize(1<<20), grpc.WithInitialConnWindowSize(1<<22),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: callTimeout}))
	must(err)
	date := time.Now().UTC().Format("20060102T150405Z")
	mac := hmac.New(sha1.New, []byte(secretKey))
	mac.Write([]byte(date))
	signature := fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%X", accessKey, mac.Sum(nil))
	headers := metadata.Pairs("x-mq-client-id", "generator", "x-mq-date-time", date, "authorization", signature)
	return &node{v2.NewMessagingServiceClient(connection), connection, headers}
}

func (n *node) isConnected() bool {
	n.connection.Connect()
	return n.connection.GetState() == connectivity.Ready
}

func (n *node) call(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(metadata.NewOutgoingContext(parent, n.headers), timeout)
}

// retry runs `try` at one connected node after the other, beginning at `first`, until it returns true or the load ends.
func (l *load) retry(first int, try func(n *node) bool) {
	for at := first; l.running.Err() == nil; at++ {
		if n := l.nodes[at%len(l.nodes)]; n.isConnected() && try(n) {
			return
		}
		pause(l.running, 50*time.Millisecond)
	}
}

type outcome string

const (
	ok   outcome = "ok"
	fail outcome = "fail" // the answer promises that nothing happened
	info outcome = "info" // it may have happened, or may still happen
)

func outcomeOf(status *v2.Status, err error) outcome {
	switch code := status.GetCode(); {
	case err != nil || code == v2.Code_REQUEST_TIMEOUT:
		return info
	case code == v2.Code_OK:
		return ok
	case code/10000 == 4 || code == v2.Code_INTERNAL_SERVER_ERROR:
		return fail
	}
	return info
}
