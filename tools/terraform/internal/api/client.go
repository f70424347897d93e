// Package api calls TideMQ's HTTP API. It logs nothing, and its errors contain no secret.
package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	requestTimeout  = 90 * time.Second
	attemptCountMax = 10
	firstBackoff    = 250 * time.Millisecond
	backoffMax      = 15 * time.Second
	answerBytesMax  = 16 << 20
)

// Config says where the API is, and how to log in. The port without a login needs no credentials.
type Config struct {
	Endpoint             string
	APIKey               string
	AccessKey, SecretKey string
	CA                   []byte // If this is nil, the system's CAs are trusted.
}

// An Object is a JSON object: the parameters of a request, or an answer.
type Object map[string]any

// A Client is safe for concurrent use.
type Client struct {
	config       Config
	http         *http.Client
	firstBackoff time.Duration
}

// New checks the configuration. It does not contact the cluster.
func New(config Config) (*Client, error) {
	endpoint, err := url.Parse(config.Endpoint)
	switch {
	case err != nil || endpoint.Host == "" || endpoint.User != nil || (endpoint.Scheme != "https" && endpoint.Scheme != "http"):
		return nil, errors.New("endpoint must be a URL such as https://meta-1:9703, without credentials")
	case endpoint.Scheme == "http" && endpoint.Hostname() != "localhost" && !net.ParseIP(endpoint.Hostname()).IsLoopback():
		return nil, errors.New("endpoint must use https unless it is on loopback, because requests and answers contain secrets")
	case config.APIKey != "" && config.AccessKey != "":
		return nil, errors.New("give either api_key, or access_key and secret_key")
	case (config.AccessKey == "") != (config.SecretKey == ""):
		return nil, errors.New("give access_key and secret_key together")
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if config.CA != nil {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(config.CA) {
			return nil, errors.New("the CA has no certificate in PEM format")
		}
	}
	config.Endpoint = strings.TrimRight(config.Endpoint, "/")
	// A redirect could send a secret elsewhere, or turn a change into a GET that succeeds.
	refuseRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{config, &http.Client{Transport: transport, Timeout: requestTimeout, CheckRedirect: refuseRedirect}, firstBackoff}, nil
}

// Path returns the path of an instance, or of something in it.
func Path(instance string, segments ...string) string {
	path := "instances/" + url.PathEscape(instance)
	for _, segment := range segments {
		path += "/" + url.PathEscape(segment)
	}
	return path
}

type warnKey struct{}

// WithWarnings returns a context whose calls pass the warning of each successful answer to warn.
func WithWarnings(ctx context.Context, warn func(warning string)) context.Context {
	return context.WithValue(ctx, warnKey{}, warn)
}

func passWarning(ctx context.Context, body []byte) {
	var answer struct {
		Warning string `json:"warning"`
	}
	// A list does not decode, and has no warning.
	if warn, ok := ctx.Value(warnKey{}).(func(string)); ok && json.Unmarshal(body, &answer) == nil && answer.Warning != "" {
		warn(answer.Warning)
	}
}

// Call makes a request, and decodes its answer into out. It retries after the statuses 429 and 503.
// It does not retry after 504 or a broken connection, because the change may have happened.
func (c *Client) Call(ctx context.Context, method, path string, parameters Object, out any) error {
	backoff := c.firstBackoff
	for attempt := 1; ; attempt++ {
		status, body, err := c.exchange(ctx, method, path, parameters)
		if err != nil {
			return err
		}
		if status/100 == 2 {
			decoder := json.NewDecoder(bytes.NewReader(body))
			decoder.UseNumber()
			if decoder.Decode(out) != nil {
				return fmt.Errorf("the answer to %s %s is not the API's JSON: check the endpoint", method, path)
			}
			passWarning(ctx, body)
			return nil
		}
		refusal := newError(status, body, parameters)
		if (status != http.StatusTooManyRequests && status != http.StatusServiceUnavailable) || attempt == attemptCountMax {
			return refusal
		}
		select {
		case <-ctx.Done():
			return refusal
		case <-time.After(backoff/2 + rand.N(backoff)):
		}
		backoff = min(2*backoff, backoffMax)
	}
}

// Object is Call for an answer that is one object.
func (c *Client) Object(ctx context.Context, method, path string, parameters Object) (Object, error) {
	var answer Object
	err := c.Call(ctx, method, path, parameters, &answer)
	return answer, err
}

func (c *Client) exchange(ctx context.Context, method, path string, parameters Object) (int, []byte, error) {
	request, err := c.newRequest(ctx, method, path, parameters)
	if err != nil {
		return 0, nil, err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax))
	return response.StatusCode, body, err
}

// newRequest puts the parameters of GET and DELETE into the query, and all others into the body.
func (c *Client) newRequest(ctx context.Context, method, path string, parameters Object) (*http.Request, error) {
	query := url.Values{}
	var body []byte
	var err error
	if method == http.MethodGet || method == http.MethodDelete {
		for name, value := range parameters {
			query.Set(name, fmt.Sprint(value))
		}
	} else if body, err = json.Marshal(parameters); err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, c.config.Endpoint+"/api/v1/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.URL.RawQuery = query.Encode()
	request.Header.Set("User-Agent", "terraform-provider-tidemq")
	request.Header.Set("X-TideMQ-Request", "1")
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	if c.config.APIKey != "" {
		request.Header.Set("Authorization", "Bearer "+c.config.APIKey)
	} else if c.config.AccessKey != "" {
		request.SetBasicAuth(c.config.AccessKey, c.config.SecretKey)
	}
	return request, nil
}
