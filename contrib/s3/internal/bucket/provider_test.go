// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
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
