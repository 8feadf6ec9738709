// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
)

// TestMain sends every request for another host than this one to a proxy that refuses it.
func TestMain(m *testing.M) {
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()
	os.Setenv("HTTP_PROXY", proxy.URL)
	os.Setenv("HTTPS_PROXY", proxy.URL)
	os.Setenv("NO_PROXY", "localhost")
	s3test.Main(m)
}

const partSize = 5 << 20

func open(t *testing.T, url string) backup.Store {
	t.Helper()
	s, err := Open(url + "&part-size=5MiB")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func put(t *testing.T, s backup.Store, name string, size int) []byte {
	t.Helper()
	data := make([]byte, size)
	rand.Read(data)
	if err := s.Put(t.Context(), name, bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	return data
}

func roundTrip(t *testing.T, s backup.Store, name string, size int) {
	t.Helper()
	want := put(t, s, name, size)
	r, err := s.Get(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%s differs: read %d of %d bytes: %v", name, len(got), size, err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want an error with %q and no secret", err, text)
	}
}

func TestStore(t *testing.T) {
	t.Parallel()
	b := s3test.New(t, nil)
	s := open(t, b.URL("prod/"))
	for name, size := range map[string]int{"a": 0, "b": partSize, "c": 1, "d%20e": 7} {
		roundTrip(t, s, name, size)
	}
	for _, neighbor := range []string{"", "prod2", "prod/nested"} {
		put(t, open(t, b.URL(neighbor)), "z", 1)
	}
	if err := errors.Join(s.Delete(t.Context(), "c"), s.Delete(t.Context(), "c")); err != nil {
		t.Error(err)
	}
	if l, err := s.List(t.Context(), "b"); len(l) != 1 || l[0].Name != "d%20e" || l[0].Size != 7 || l[0].Modified.IsZero() {
		t.Errorf("List: %v, %v", l, err)
	}
	if _, err := s.Get(t.Context(), "c"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Get of a deleted object: %v", err)
	}
}

func TestSmallObjectTakesOneRequest(t *testing.T) {
	var requests atomic.Int64
	b := s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		requests.Add(1)
		next.ServeHTTP(w, r)
	})
	put(t, open(t, b.URL("")), "a", 1000)
	if requests.Load() != 1 {
		t.Errorf("%d requests", requests.Load())
	}
}

// truncate lets the server handle a request, and delivers half of the response.
func truncate(w http.ResponseWriter, r *http.Request, next http.Handler) {
	response := httptest.NewRecorder()
	next.ServeHTTP(response, r)
	if response.Body.Len() > 0 {
		for name, values := range response.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(response.Code)
		w.Write(response.Body.Next(response.Body.Len() / 2))
		w.(http.Flusher).Flush()
	}
	panic(http.ErrAbortHandler)
}

func TestEveryRequestFailsOnce(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]s3test.Fault{
		"truncated":   truncate,
		"unavailable": func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(503) },
		"corrupted": func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Method == "PUT" {
				data, _ := io.ReadAll(r.Body)
				data[0]++
				r.Body = io.NopCloser(bytes.NewReader(data))
			}
			next.ServeHTTP(w, r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var seen sync.Map
			s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
				if _, again := seen.LoadOrStore(r.Method+r.RequestURI, true); again {
					next.ServeHTTP(w, r)
				} else {
					fault(w, r, next)
				}
			}).URL(""))
			roundTrip(t, s, "small", 1000)
			roundTrip(t, s, "large", partSize+1000)
			if list, err := s.List(t.Context(), ""); len(list) != 2 {
				t.Errorf("List: %v, %v", list, err)
			}
		})
	}
}

func TestDownloadDoesNotMixVersions(t *testing.T) {
	t.Parallel()
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == "GET" {
			truncate(w, r, next)
		}
		next.ServeHTTP(w, r)
	}).URL(""))
	put(t, s, "a", 1000)
	r, err := s.Get(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	put(t, s, "a", 1000)
	_, err = io.ReadAll(r)
	wantError(t, err, "replaced")
}

func TestFailedUploadLeavesNothing(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var aborts atomic.Int64
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == "DELETE" && r.URL.Query().Has("uploadId") {
			aborts.Add(1)
		} else if r.URL.Query().Get("partNumber") == "2" {
			cancel()
		}
		next.ServeHTTP(w, r)
	}).URL(""))
	data := make([]byte, partSize+1)
	for _, size := range []int{1, len(data)} {
		r := io.MultiReader(bytes.NewReader(data[:size]), iotest.ErrReader(io.ErrUnexpectedEOF))
		wantError(t, s.Put(ctx, "a", r), "unexpected EOF")
	}
	wantError(t, s.Put(ctx, "a", bytes.NewReader(data)), "canceled")
	if list, err := s.List(t.Context(), ""); err != nil || len(list) != 0 || aborts.Load() != 2 {
		t.Errorf("List: %v, %v; %d aborts, want 2", list, err, aborts.Load())
	}
}

func TestStalledRequestTimesOut(t *testing.T) {
	t.Parallel()
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		if r.Method == "GET" { // stalls in the body
			w.Header().Set("ETag", `"1"`)
			w.(http.Flusher).Flush()
		}
		<-t.Context().Done()
	}).URL("")+"&timeout=100ms&attempts=1")
	wantError(t, s.Put(t.Context(), "a", bytes.NewReader(make([]byte, partSize-1))), "put s3://")
	r, err := s.Get(t.Context(), "a")
	if err == nil {
		defer r.Close()
		_, err = io.ReadAll(r)
	}
	wantError(t, err, "get s3://")
}

func TestErrorsNameTheRemedy(t *testing.T) {
	url := s3test.New(t, nil).URL("")
	list := func(url string) error {
		_, err := open(t, url).List(t.Context(), "")
		return err
	}
	wantError(t, list(strings.Replace(url, "s3://", "s3://no-", 1)), "the bucket does not exist")
	t.Setenv("AWS_ACCESS_KEY_ID", "hunter2")
	wantError(t, list(url), "the credentials were rejected")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	wantError(t, list(url), "no credentials")
	t.Setenv("AWS_CA_BUNDLE", os.DevNull)
	_, err := Open(url)
	wantError(t, err, "no PEM certificates")
}

func TestInvalidURLs(t *testing.T) {
	for url, want := range map[string]string{
		"s3:///prefix":                                    "invalid URL",
		"s3://ann:hunter2@bucket":                         "contains credentials",
		"s3://localhost:9000/bucket":                      "?endpoint=",
		"s3://bucket/a&region=x":                          "options begin",
		"s3://bucket?secret=hunter2":                      `unknown option "secret"`,
		"s3://bucket?endpoint=":                           "one value",
		"s3://bucket?endpoint=localhost:9000":             "invalid endpoint",
		"s3://bucket?endpoint=http://a:hunter2@localhost": "invalid endpoint",
		"s3://bucket?region=x?endpoint=http://localhost":  "invalid region",
		"s3://bucket?timeout=30":                          "invalid timeout",
		"s3://bucket?attempts=0":                          "invalid attempts",
		"s3://bucket?part-size=4MiB":                      "invalid part-size",
		"s3://bucket?part-size=1025MiB":                   "invalid part-size",
		"s3://bucket?part-size=64":                        "invalid part-size",
	} {
		_, err := parse(url)
		wantError(t, err, want)
	}
}

func TestVariableWithByteOrderMarkIsRefused(t *testing.T) {
	t.Setenv("\ufeffAWS_PROFILE", "hunter2")
	_, err := parse("s3://bucket?endpoint=http://127.0.0.1")
	wantError(t, err, "AWS_PROFILE begins with a byte order mark")
}
