// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Client sends requests such as "GET /wallets/w1". Set its fields before the first one.
type Client struct {
	HTTP     *http.Client
	URLs     func() []string // of the nodes that get requests
	RetryFor time.Duration

	Failover bool // a retry fails the run, so writes need no idempotency key
	Graceful bool // nodes only stop gracefully

	retries Problems
}

// NewClient returns a client that retries, with a timeout for each attempt.
func NewClient(timeout time.Duration, nodes ...*harness.Node) *Client {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL(""))
	}
	return &Client{
		HTTP:     &http.Client{Timeout: timeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64}},
		URLs:     func() []string { return urls },
		RetryFor: harness.Timeout,
	}
}

// Do sends a request to random nodes until one gives a definite answer. key is its Idempotency-Key, or "".
func (c *Client) Do(ctx context.Context, request, key string) Response {
	// Only such a request may get 504 in place of 503: see service.Handle.
	unkeyedPost := key == "" && strings.HasPrefix(request, "POST ")
	for began := time.Now(); ; {
		r := Response{Request: request, Body: "no node is ready"}
		if urls := c.URLs(); len(urls) > 0 {
			r = c.Send(ctx, urls[rand.N(len(urls))], request, key)
		}
		if !r.Temporary() && (r.Status != http.StatusGatewayTimeout || !unkeyedPost) {
			return r
		}
		c.retries.Add(r)
		if time.Since(began) >= c.RetryFor || !Sleep(ctx, 100*time.Millisecond) {
			return r
		}
	}
}

// Send makes one attempt.
func (c *Client) Send(ctx context.Context, url, request, key string) Response {
	method, path, _ := strings.Cut(request, " ")
	request = method + " " + url + path
	req, err := http.NewRequestWithContext(ctx, method, url+path, nil)
	if err != nil {
		return Response{request, 0, err.Error()}
	}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return Response{request, 0, err.Error()}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return Response{request, 0, err.Error()}
	}
	return Response{request, resp.StatusCode, strings.TrimSpace(string(body))}
}

// Response is also the error for a response that was not expected.
type Response struct {
	Request string
	Status  int // 0: there was none, and Body has the cause
	Body    string
}

func (r Response) Error() string { return fmt.Sprintf("%s: %d %s", r.Request, r.Status, r.Body) }

// Temporary reports whether a fault explains the response.
func (r Response) Temporary() bool { return r.Status == 0 || r.Status == http.StatusServiceUnavailable }

// Err returns r, or nil for status 200.
func (r Response) Err() error {
	if r.Status != http.StatusOK {
		return r
	}
	return nil
}

// Decode returns the JSON body of a response with status 200.
func Decode[T any](r Response) (value T, _ error) {
	if r.Status != http.StatusOK || json.Unmarshal([]byte(r.Body), &value) != nil {
		return value, r
	}
	return value, nil
}

// Get reads a JSON resource, with retries.
func Get[T any](ctx context.Context, c *Client, path string) (T, error) {
	return Decode[T](c.Do(ctx, "GET "+path, ""))
}
