// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// These are responses that users of other backup programs have reported.
func TestUploadSurvivesProviderErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method string
		status int
		body   string
	}{
		"conflict":        {"PUT", 409, "<Error><Code>OperationAborted</Code></Error>"},
		"rate limit":      {"PUT", 429, "<Error><Code>TooManyRequests</Code></Error>"},
		"proxy's limit":   {"PUT", 429, "<html><hr>Too Many Requests</html>"},
		"truncated error": {"PUT", 400, "<Error><Code>RequestTi"},
		"short body":      {"PUT", 400, "<Error><Code>InvalidRequest</Code><Message>The request body was too small</Message></Error>"},
		"late failure":    {"POST", 200, " <Error><Code>InternalError</Code></Error>"},
		"late overload":   {"POST", 200, " <Error><Code>ServiceUnavailable</Code></Error>"},
		"no result":       {"POST", 200, " "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var failed atomic.Bool
			b := s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
				if r.Method != c.method || !r.URL.Query().Has("uploadId") || failed.Swap(true) {
					next.ServeHTTP(w, r)
					return
				}
				io.Copy(io.Discard, r.Body)
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			})
			roundTrip(t, open(t, b.URL("")), "a", partSize)
		})
	}
}

// r2 opens a store with tiny parts. As Cloudflare R2 does, its server completes an upload only if all parts but the
// last have the same size, and the last is not larger.
func r2(t *testing.T, partSize int64) *store {
	var mu sync.Mutex
	var sizes []int64
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		n, _ := io.Copy(io.Discard, r.Body)
		mu.Lock()
		defer mu.Unlock()
		switch q := r.URL.Query(); {
		case q.Has("uploads"):
			io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case q.Has("partNumber"):
			sizes = append(sizes, n)
			w.Header().Set("ETag", `"1"`)
		case r.Method != "POST":
			w.WriteHeader(http.StatusNoContent)
		case slices.Max(sizes) > sizes[0] || slices.Min(sizes[:len(sizes)-1]) < sizes[0]:
			http.Error(w, "<Error><Code>InvalidPart</Code></Error>", http.StatusBadRequest)
		default:
			io.WriteString(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
		}
	}).URL("")).(*store)
	s.partSize = partSize
	return s
}

func TestLargeUploadHasEqualParts(t *testing.T) {
	t.Parallel()
	if err := r2(t, 16).Put(t.Context(), "full", iotest.HalfReader(bytes.NewReader(make([]byte, 1024*16+1)))); err != nil {
		t.Error(err)
	}
}

func TestLargestUpload(t *testing.T) {
	needs.Nightly(t)
	t.Parallel()
	put(t, r2(t, 1), "largest", maxParts)
	wantError(t, r2(t, 1).Put(t.Context(), "larger", bytes.NewReader(make([]byte, maxParts+1))), "raise part-size")
}

func TestDefaultPartSizeAllowsDocumentedLimit(t *testing.T) {
	c, err := parse("s3://bucket?endpoint=http://127.0.0.1")
	if limit := c.partSize * maxParts >> 30; err != nil || limit != 429 {
		t.Errorf("the limit is %d GiB: %v", limit, err)
	}
}

func TestListReadsAllPages(t *testing.T) {
	t.Parallel()
	var pages atomic.Int64
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		if pages.Add(1) == 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		page, _ := strconv.Atoi(r.URL.Query().Get("continuation-token"))
		io.WriteString(w, "<ListBucketResult><IsTruncated>"+strconv.FormatBool(page < 3)+"</IsTruncated>"+
			"<NextContinuationToken>"+strconv.Itoa(page+1)+"</NextContinuationToken>"+
			[]string{
				"<Contents><Key>prod/</Key></Contents><Contents><Key>prod/c</Key></Contents>",
				"", // a page of deleted versions
				"<Contents><Key>prod/a</Key></Contents>",
				"<Contents><Key>prod/b</Key></Contents>",
			}[page]+"</ListBucketResult>")
	}).URL("prod"))
	if list, err := s.List(t.Context(), ""); err != nil || len(list) != 3 {
		t.Errorf("List: %v, %v", list, err)
	}
}

// The documented permissions do not include s3:GetBucketLocation.
func TestRegionIsFoundWithoutPermission(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusMovedPermanently, http.StatusBadRequest, http.StatusForbidden} {
		url := s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			switch {
			case r.URL.Query().Has("location"):
				http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			case r.Method == "HEAD":
				w.Header().Set(regionHeader, "eu-west-3")
				w.WriteHeader(status)
			case !strings.Contains(r.Header.Get("Authorization"), "/eu-west-3/s3/"):
				http.Error(w, "<Error><Code>PermanentRedirect</Code></Error>", http.StatusMovedPermanently)
			default:
				next.ServeHTTP(w, r)
			}
		}).URL("")
		roundTrip(t, open(t, strings.TrimSuffix(url, "&region=us-east-1")), "a", 1)
	}
}

func TestRedirectIsAnError(t *testing.T) {
	t.Parallel()
	for code, status := range map[string]int{"PermanentRedirect": 301, "TemporaryRedirect": 307} {
		s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			if r.URL.Path == "/elsewhere" {
				t.Errorf("%s was followed", code)
			}
			w.Header().Set("Location", "/elsewhere")
			http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
		}).URL(""))
		wantError(t, s.Put(t.Context(), "a", strings.NewReader("a")), "set ?region=")
	}
}

// unresolved fails its first request as the name of a container does while that restarts.
type unresolved struct {
	recorder
	failed bool
}

func (u *unresolved) RoundTrip(request *http.Request) (*http.Response, error) {
	if !u.failed {
		u.failed = true
		return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host", IsNotFound: true}}
	}
	return u.recorder.RoundTrip(request)
}

func TestUnknownHostIsRetried(t *testing.T) {
	t.Parallel()
	c, err := parse("s3://shop?endpoint=http://127.0.0.1&region=us-east-1")
	if err != nil {
		t.Fatal(err)
	}
	s := &store{config: c, base: newClient(c, new(unresolved))}
	if err := s.Delete(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}

func TestFailedAbortDoesNotHideTheCause(t *testing.T) {
	t.Parallel()
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		switch r.Method {
		case "PUT":
			io.Copy(io.Discard, r.Body)
			http.Error(w, "<Error><Code>QuotaExceeded</Code></Error>", http.StatusForbidden)
		case "DELETE":
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		default:
			next.ServeHTTP(w, r)
		}
	}).URL(""))
	err := s.Put(t.Context(), "a", bytes.NewReader(make([]byte, partSize)))
	wantError(t, err, "QuotaExceeded")
	if errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

func TestLostCompletionIsNotAborted(t *testing.T) {
	t.Parallel()
	var lost atomic.Bool
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		switch {
		case r.Method == "DELETE":
			t.Error("the completed upload was aborted")
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case r.Method == "POST" && r.URL.Query().Has("uploadId") && !lost.Swap(true):
			next.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusGatewayTimeout)
		default:
			next.ServeHTTP(w, r)
		}
	}).URL(""))
	roundTrip(t, s, "a", partSize)
}
