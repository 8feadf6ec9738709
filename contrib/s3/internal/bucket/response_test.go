// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
)

// falseSuccesses are bodies that a server or a proxy sends with the status 200.
var falseSuccesses = map[string]string{
	"error":      `<?xml version="1.0"?><Error><Code>InternalError</Code><Message>try again</Message></Error>`,
	"late error": "\n \n<Error><Code>NoSuchKey</Code></Error>",
	"empty":      "",
	"HTML":       "<!DOCTYPE html><html><body>Sign in</body></html>",
	"text":       "OK",
	"JSON":       `{"error": "unavailable"}`,
	"truncated":  "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>b</Key></Contents>",
}

func TestListingIsNeverShort(t *testing.T) {
	t.Parallel()
	const first = "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>1</NextContinuationToken>" +
		"<Contents><Key>a</Key></Contents></ListBucketResult>"
	check := func(name, body string) {
		for _, failing := range []string{"", "1"} {
			s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
				if r.URL.Query().Get("continuation-token") == failing {
					io.WriteString(w, body)
				} else {
					io.WriteString(w, first)
				}
			}).URL("")+"&attempts=1")
			if list, err := s.List(t.Context(), ""); err == nil || list != nil {
				t.Errorf("%s, for the token %q: got %v, %v", name, failing, list, err)
			}
		}
	}
	for name, body := range falseSuccesses {
		check(name, body)
	}
	check("no token", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")
	check("no elements", "<ListBucketResult/>")
	check("other result", "<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>")
	check("repeated page", first)
}

func TestFalseSuccessIsAnError(t *testing.T) {
	t.Parallel()
	for name, body := range falseSuccesses {
		for _, request := range []string{"GET", "DELETE", "PUT", "POST uploads", "PUT partNumber", "POST uploadId"} {
			method, parameter, multipart := strings.Cut(request, " ")
			if method == "DELETE" && body == "" {
				continue // that is how some servers confirm it
			}
			var aborted atomic.Bool
			s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
				if r.Method != method || multipart && !r.URL.Query().Has(parameter) {
					aborted.Store(r.Method == "DELETE")
					next.ServeHTTP(w, r)
					return
				}
				io.Copy(io.Discard, r.Body)
				if name == "HTML" { // a static page has one too
					w.Header().Set("ETag", `"1"`)
				}
				io.WriteString(w, body)
			}).URL("")+"&attempts=1")
			var err error
			switch {
			case multipart:
				err = s.Put(t.Context(), "a", bytes.NewReader(make([]byte, partSize)))
			case method == "PUT":
				err = s.Put(t.Context(), "a", strings.NewReader("a"))
			case method == "GET":
				_, err = s.Get(t.Context(), "a")
			default:
				err = s.Delete(t.Context(), "a")
			}
			if err == nil || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s for %s: got %v", name, request, err)
			}
			if multipart && parameter != "uploads" && !aborted.Load() {
				t.Errorf("%s for %s: the upload was not aborted", name, request)
			}
		}
	}
}

func TestRequestsSuitOtherProviders(t *testing.T) {
	t.Parallel()
	s := open(t, s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		var request strings.Builder
		r.Header.Write(&request)
		text := strings.ToLower(r.RequestURI + "\n" + request.String())
		for _, unwanted := range []string{"checksum", "trailer", "aws-chunked", "accept-encoding", "x-id", "100-continue"} {
			if strings.Contains(text, unwanted) {
				t.Errorf("%s has %s: %s", r.Method, unwanted, text)
			}
		}
		if r.Method == "PUT" && r.Header.Get("Content-MD5") == "" {
			t.Errorf("no Content-MD5: %s", text)
		}
		next.ServeHTTP(w, r)
	}).URL("a b+ü"))
	roundTrip(t, s, "small", 1)
	roundTrip(t, s, "large", partSize+1)
	if list, err := s.List(t.Context(), "large"); len(list) != 1 || list[0].Name != "small" {
		t.Errorf("List: %v, %v", list, err)
	}
}

func TestPutReadsPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	w.Close()
	if err := open(t, s3test.New(t, nil).URL("")).Put(t.Context(), "a", r); err != nil {
		t.Error(err)
	}
}

func TestURLWithoutRegion(t *testing.T) {
	t.Parallel()
	roundTrip(t, open(t, strings.TrimSuffix(s3test.New(t, nil).URL(""), "&region=us-east-1")), "a", 1)
}

func TestRegionIsAskedOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status               int
		header, body, region string
	}{
		"location":  {200, "", "<LocationConstraint>eu-west-3</LocationConstraint>", "eu-west-3"},
		"none":      {200, "", "<LocationConstraint/>", "us-east-1"},
		"SeaweedFS": {200, "", "<CreateBucketConfiguration><LocationConstraint/></CreateBucketConfiguration>", "us-east-1"},
		"in header": {403, "eu-west-3", "<Error><Code>AccessDenied</Code></Error>", "eu-west-3"},
		"in body":   {400, "", "<Error><Code>AuthorizationHeaderMalformed</Code><Region>garage</Region></Error>", "garage"},
		"denied":    {403, "", "<Error><Code>AccessDenied</Code></Error>", "us-east-1"},
	} {
		var asked atomic.Int64
		url := s3test.New(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			if r.URL.Query().Has("location") {
				asked.Add(1)
				w.Header().Set(regionHeader, c.header)
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			} else if r.Method == "HEAD" {
				w.WriteHeader(http.StatusForbidden)
			} else if signature := r.Header.Get("Authorization"); !strings.Contains(signature, "/"+c.region+"/s3/") {
				t.Errorf("%s: got %s", name, signature)
			}
		}).URL("")
		s := open(t, strings.TrimSuffix(url, "&region=us-east-1"))
		if err := errors.Join(s.Delete(t.Context(), "a"), s.Delete(t.Context(), "b")); err != nil || asked.Load() != 1 {
			t.Errorf("%s: asked %d times: %v", name, asked.Load(), err)
		}
	}
}

// recorder answers in place of the network.
type recorder struct{ url string }

func (r *recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	r.url = strings.TrimSuffix(request.URL.String(), "?")
	return &http.Response{StatusCode: http.StatusNoContent, Header: http.Header{}, Body: http.NoBody}, nil
}

func TestAddressing(t *testing.T) {
	for url, want := range map[string]string{
		"s3://shop/p?endpoint=https://s3.amazonaws.com":                 "https://shop.s3.dualstack.eu-west-3.amazonaws.com/p/a",
		"s3://my.shop/p?endpoint=https://s3.amazonaws.com":              "https://s3.dualstack.eu-west-3.amazonaws.com/my.shop/p/a",
		"s3://shop/p?endpoint=https://s3.amazonaws.com&addressing=path": "https://s3.dualstack.eu-west-3.amazonaws.com/shop/p/a",
		"s3://shop/p?endpoint=https://s3.eu-west-3.amazonaws.com":       "https://shop.s3.eu-west-3.amazonaws.com/p/a",
		"s3://shop/p?endpoint=https://s3-1.eu-west-3.elb.amazonaws.com": "https://s3-1.eu-west-3.elb.amazonaws.com/shop/p/a",
		"s3://shop/p?endpoint=https://storage.googleapis.com":           "https://shop.storage.googleapis.com/p/a",
		"s3://shop/p?endpoint=https://oss-cn-beijing.aliyuncs.com":      "https://shop.oss-cn-beijing.aliyuncs.com/p/a",
		"s3://shop/p?endpoint=https://minio.test:9000":                  "https://minio.test:9000/shop/p/a",
		"s3://shop/p?endpoint=https://minio.test&addressing=virtual":    "https://shop.minio.test/p/a",
	} {
		c, err := parse(url + "&region=eu-west-3")
		if err != nil {
			t.Fatal(err)
		}
		var r recorder
		s := &store{config: c, base: newClient(c, &r)}
		if err := s.Delete(t.Context(), "a"); err != nil || r.url != want {
			t.Errorf("%s: got %s, %v", url, r.url, err)
		}
	}
}
