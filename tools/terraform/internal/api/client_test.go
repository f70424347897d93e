package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// serve returns a client of a mock that responds with the statuses in turn, and then repeats the last.
func serve(t *testing.T, body string, statuses ...int) (*Client, *atomic.Int32) {
	count := new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(statuses[min(int(count.Add(1)), len(statuses))-1])
		fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	client, err := New(Config{Endpoint: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	client.firstBackoff = time.Microsecond
	return client, count
}

// Only 429 and 503 are retried, the attempts have a limit, and a redirect is not followed.
func TestRetries(t *testing.T) {
	for _, test := range []struct {
		statuses []int
		count    int32
		succeeds bool
	}{
		{[]int{429, 503, 200}, 3, true},
		{[]int{503}, attemptCountMax, false},
		{[]int{504, 200}, 1, false},
		{[]int{409, 200}, 1, false},
		{[]int{307, 200}, 1, false},
	} {
		client, count := serve(t, `{"error": "no"}`, test.statuses...)
		_, err := client.Object(t.Context(), http.MethodPost, "instances", Object{})
		if count.Load() != test.count || (err == nil) != test.succeeds {
			t.Errorf("%v: %d requests, error %v", test.statuses, count.Load(), err)
		}
	}
}

func TestForeignNotFoundIsNoDeletion(t *testing.T) {
	client, _ := serve(t, "<html>Not Found</html>", 404)
	if _, err := client.Object(t.Context(), http.MethodGet, Path("shop"), nil); err == nil || HasStatus(err, 404) {
		t.Errorf("got %v", err)
	}
}

func TestErrorHidesSecret(t *testing.T) {
	client, _ := serve(t, `{"error": "swordfish is too short"}`, 400)
	_, err := client.Object(t.Context(), http.MethodPost, Path("shop", "users"), Object{"secretKey": "swordfish"})
	if !HasStatus(err, 400) || strings.Contains(err.Error(), "swordfish") {
		t.Errorf("got %v", err)
	}
}

func TestInvalidConfig(t *testing.T) {
	for _, config := range []Config{
		{},
		{Endpoint: "meta.invalid:9703"},
		{Endpoint: "http://meta.invalid"},
		{Endpoint: "https://user:swordfish@meta.invalid"},
		{Endpoint: "https://meta.invalid", AccessKey: "user"},
		{Endpoint: "https://meta.invalid", APIKey: "key", AccessKey: "user", SecretKey: "swordfish"},
		{Endpoint: "https://meta.invalid", CA: []byte{}},
	} {
		if _, err := New(config); err == nil || strings.Contains(err.Error(), "swordfish") {
			t.Errorf("%+v: got %v", config, err)
		}
	}
}
