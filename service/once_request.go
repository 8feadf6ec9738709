// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// keyedRequest identifies a request that has an Idempotency-Key by its method, URL, headers and body. It takes the
// place of the body, which it hashes as it is read, and implements turn.Request.
//
// The hash of a short body is a part of what identifies the request's messages. A long or streamed body may still be
// unread when the route first sends, so its length is, and its hash is compared when it is known: before the first
// send, before the handler gets the last bytes, or before Answer.
type keyedRequest struct {
	x        *exchange
	key      string
	declared int64 // Content-Length, or -1
	// head and anonymousHead are the hashes of what precedes the body, with and without the headers.
	head, anonymousHead [sha256.Size]byte
	// content is fixed when the request first sends something.
	content func() bodyContent
	isWork  atomic.Bool // it has a run, which can compare a long body

	comparing   sync.Mutex
	comparisons []func(hash string) error // of the runs that have sent something, until the body is whole
	refusal     error                     // of one of them

	reading  sync.Mutex
	body     io.ReadCloser
	hash     hash.Hash // of the head and the body
	bodyHash hash.Hash
	hashed   int64
	// boundary is that of a multipart body, or empty. A client picks another for each attempt, so it is not hashed.
	// unhashed is the end of what has been read, with which a boundary may begin.
	boundary, unhashed []byte
	ahead              bytes.Buffer // hashed, but not read by the handler yet
	err                error        // of the last read of body

	mu      sync.Mutex
	sum     string              // "" until the whole body is hashed
	bodySum string              // likewise
	seenSum string              // of what has come through k; "" until the body has ended
	sent    map[string][]string // the digests of the distinct messages to each destination, in order
}

// bodyContent stands for a body.
type bodyContent struct {
	text    string
	isWhole bool // text is its hash
}

// maxReadAhead is how much of a body is buffered to identify a request whose handler has not read it to the end.
const maxReadAhead = 64 << 10

// volatileHeaders may differ between the attempts at a request, and do not say who sends it. Any other header may hold
// credentials, so it is part of the request's identity.
var volatileHeaders = []string{
	"Accept-Encoding", "Connection", "Content-Length", "Date", "Expect", "Idempotency-Key", "Keep-Alive", "Priority",
	"Te", "Trailer", "Transfer-Encoding", "User-Agent",
	// Proxies.
	"Cdn-Loop", "Cf-Connecting-Ip", "Cf-Ray", "Forwarded", "Via", "X-Amz-Cf-Id", "X-Forwarded-For", "X-Forwarded-Port",
	"X-Forwarded-Proto", "X-Forwarded-Server", "X-Queue-Start", "X-Real-Ip", "X-Request-Start", routeHeader,
	// Tracing.
	"B3", "Request-Id", "Sentry-Trace", "Traceparent", "Tracestate", "Uber-Trace-Id", "X-Amzn-Trace-Id", "X-B3-Flags",
	"X-B3-Parentspanid", "X-B3-Sampled", "X-B3-Spanid", "X-B3-Traceid", "X-Cloud-Trace-Context", "X-Correlation-Id",
	"X-Datadog-Parent-Id", "X-Datadog-Sampling-Priority", "X-Datadog-Tags", "X-Datadog-Trace-Id", "X-Request-Id",
	// Retries.
	"Amz-Sdk-Request", "X-Envoy-Attempt-Count", "X-Envoy-Expected-Rq-Timeout-Ms", "X-Retry-Count",
	"X-Stainless-Retry-Count",
}

// describeHead returns a request whose body is not known.
func describeHead(r *http.Request) *keyedRequest {
	k := &keyedRequest{declared: r.ContentLength, hash: sha256.New(), bodyHash: sha256.New()}
	if kind, params, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err == nil && strings.HasPrefix(kind, "multipart/") {
		k.boundary = []byte(params["boundary"])
	}
	host := (&url.URL{Host: r.Host}).Hostname() // a name may select a tenant, but an address only selects a node
	if _, err := netip.ParseAddr(host); err == nil {
		host = ""
	}
	head := fmt.Appendf(nil, "%q %q %q %q\n", r.Method, host, r.URL.EscapedPath(), r.URL.RawQuery)
	k.anonymousHead = sha256.Sum256(head)
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if !slices.Contains(volatileHeaders, name) {
			value := strings.Join(r.Header[name], "\n")
			if name == "Content-Type" && len(k.boundary) > 0 {
				value = strings.Replace(value, string(k.boundary), "", 1)
			}
			head = fmt.Appendf(head, "%q %q\n", name, value)
		}
	}
	k.head = sha256.Sum256(head)
	k.hash.Write(append(head, '\n'))
	return k
}

// newKeyedRequest replaces the body of r, unless it has none.
func newKeyedRequest(x *exchange, r *http.Request, key string) *keyedRequest {
	k := describeHead(r)
	k.x, k.key = x, key
	k.content = sync.OnceValue(k.describeBody)
	if r.Body == nil || r.Body == http.NoBody {
		k.err, k.sum = io.EOF, string(k.hash.Sum(nil))
		k.bodySum = string(k.bodyHash.Sum(nil))
		k.declared = 0
	} else {
		k.body, r.Body = r.Body, k
	}
	return k
}

// Read withholds the end of another request's body, so that its handler does not finish.
func (k *keyedRequest) Read(p []byte) (int, error) {
	n, err := k.next(p)
	if refusal := k.compareBody(); refusal != nil {
		return 0, refusal
	}
	return n, err
}

func (k *keyedRequest) next(p []byte) (int, error) {
	k.reading.Lock()
	defer k.reading.Unlock()
	if k.ahead.Len() > 0 {
		return k.ahead.Read(p)
	}
	return k.read(p)
}

// read hashes the next part of the body. With reading held.
func (k *keyedRequest) read(p []byte) (n int, _ error) {
	if k.err != nil {
		return 0, k.err
	}
	n, k.err = k.body.Read(p)
	k.hashed += int64(n)
	if k.err == nil && k.hashed == k.declared { // a handler that knows the length does not read again
		_, k.err = k.body.Read(nil)
	}
	k.addToHashes(p[:n])
	if k.err != io.EOF {
		return n, k.err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.seenSum = string(k.bodyHash.Sum(nil))
	// In another server, a middleware may have read a part of the body before.
	if k.hashed == k.declared || k.declared < 0 && (k.hashed > 0 || !k.x.foreign) {
		k.sum = string(k.hash.Sum(nil))
		k.bodySum = k.seenSum
	}
	return n, k.err
}

// addToHashes is called with reading held, after err is set.
func (k *keyedRequest) addToHashes(data []byte) {
	hashes := io.MultiWriter(k.hash, k.bodyHash)
	if len(k.boundary) == 0 {
		_, _ = hashes.Write(data) // a hash does not fail
		return
	}
	delimiter := append([]byte("--"), k.boundary...)
	rest := append(k.unhashed, data...)
	for {
		before, after, found := bytes.Cut(rest, delimiter)
		if !found {
			break
		}
		_, _ = fmt.Fprintf(hashes, "%s--boundary", before)
		rest = after
	}
	end := len(rest)
	if k.err == nil {
		end = max(end-len(delimiter), 0)
	}
	_, _ = hashes.Write(rest[:end])
	k.unhashed = slices.Clone(rest[end:])
}

func (k *keyedRequest) Close() error {
	k.finish()
	return k.body.Close()
}

// finish hashes the rest of the body if it is short, and keeps it for the handler. A decoder, for example, does not
// read what follows its value. It does not wait for a stream, whose client may be waiting for the response.
func (k *keyedRequest) finish() {
	if !k.reading.TryLock() { // another goroutine is reading
		return
	}
	defer k.reading.Unlock()
	k.x.mu.Lock()
	ends := !k.x.Lifted() && (k.declared >= 0 || k.x.body.json.hasValue)
	k.x.mu.Unlock()
	if !ends || k.declared-k.hashed > maxReadAhead {
		return
	}
	for k.err == nil && k.ahead.Len() <= maxReadAhead {
		k.ahead.Grow(bytes.MinRead)
		free := k.ahead.AvailableBuffer()
		n, _ := k.read(free[:cap(free)]) // the handler gets the error after the data
		k.ahead.Write(free[:n])
	}
}

func (k *keyedRequest) describeBody() bodyContent {
	k.finish()
	k.mu.Lock()
	sum := k.bodySum
	k.mu.Unlock()
	if sum != "" && (k.isShort() || !k.isWork.Load()) {
		return bodyContent{text: sum, isWhole: true}
	}
	if len(k.boundary) > 0 { // the length depends on it
		return bodyContent{}
	}
	return bodyContent{text: strconv.FormatInt(k.declared, 10)}
}

// isShort reports whether every repeat has the hash of a body that has ended at its first send. That must not depend on
// how much a buffered reader happens to have read.
func (k *keyedRequest) isShort() bool {
	k.x.mu.Lock()
	defer k.x.mu.Unlock()
	awaited := k.declared == 0 || !k.x.Lifted() && (k.declared > 0 || k.x.body.json.hasValue)
	return awaited && k.hashed <= maxReadAhead
}

// onBody implements placehook.RequestID.OnBody.
func (k *keyedRequest) onBody(compare func(hash string) error) error {
	k.comparing.Lock()
	k.comparisons = append(k.comparisons, compare)
	k.comparing.Unlock()
	return k.compareBody()
}

// compareBody returns an error if the body has ended, and is not known to be that of the request's first run.
func (k *keyedRequest) compareBody() error {
	k.mu.Lock()
	sum := k.seenSum
	k.mu.Unlock()
	if sum == "" {
		return nil
	}
	k.comparing.Lock()
	defer k.comparing.Unlock()
	for _, compare := range k.comparisons {
		if k.refusal == nil {
			k.refusal = compare(sum)
		}
	}
	k.comparisons = nil
	return k.refusal
}

// compareRest is compareBody for a handler that has done with the body. It discards the rest, unless that is a stream.
func (k *keyedRequest) compareRest() error {
	k.comparing.Lock()
	pending := len(k.comparisons) > 0
	k.comparing.Unlock()
	bounded := !k.x.Lifted() && k.declared >= 0 && k.declared <= k.x.MaxBody()
	if pending && bounded {
		_, _ = io.Copy(io.Discard, k) // a body that is cut short cannot be compared, and its client has gone
	}
	return k.compareBody()
}

// Identity implements turn.Request. The headers of a named user do not count, since any of them may hold its token.
func (k *keyedRequest) Identity(ofUser bool) string {
	if ofUser {
		return string(k.anonymousHead[:]) + k.content().text
	}
	return string(k.head[:]) + k.content().text
}

// Fingerprint implements turn.Request. A second message to one destination has another fingerprint than the first, so
// that it is not taken for a repeat.
func (k *keyedRequest) Fingerprint(destination, digest string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	i := slices.Index(k.sent[destination], digest)
	if i < 0 {
		if k.sent == nil {
			k.sent = map[string][]string{}
		}
		i = len(k.sent[destination])
		k.sent[destination] = append(k.sent[destination], digest)
	}
	if k.sum == "" {
		return ""
	}
	return fmt.Sprint(k.sum, i)
}
