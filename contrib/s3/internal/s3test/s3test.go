// SPDX-License-Identifier: Apache-2.0

package s3test

import (
	"crypto/rand"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

var realServer = flag.String("s3", "", "the loopback `URL` of an S3 server to use instead of gofakes3")

const key = "banyan-test"

// Main replaces the developer's AWS settings with static credentials, and runs the tests.
func Main(m *testing.M) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_ACCESS_KEY_ID", key)
	os.Setenv("AWS_SECRET_ACCESS_KEY", key)
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	os.Setenv("AWS_ENDPOINT_URL", "invalid") // a URL without an endpoint is refused, and cannot reach Amazon
	// The SDK does not apply that variable to the services that issue credentials.
	refuser := httptest.NewServer(http.NotFoundHandler())
	defer refuser.Close()
	for _, service := range []string{"STS", "SSO", "SSO_OIDC", "SIGNIN"} {
		os.Setenv("AWS_ENDPOINT_URL_"+service, refuser.URL)
	}
	os.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", refuser.URL)
	m.Run()
}

// Fault handles a request in place of the server, which is next.
type Fault func(w http.ResponseWriter, r *http.Request, next http.Handler)

// Bucket is available until its test ends.
type Bucket struct{ name, endpoint string }

// URL returns the URL of a prefix. Further options follow an ampersand.
func (b Bucket) URL(prefix string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=%s&region=us-east-1", b.name, prefix, b.endpoint)
}

// New creates a bucket. fault may be nil.
func New(t *testing.T, fault Fault) Bucket {
	t.Helper()
	return NewAt(t, *realServer, fault)
}

// NewAt is New for the server at a loopback URL, or with "" for gofakes3.
func NewAt(t *testing.T, address string, fault Fault) Bucket {
	t.Helper()
	name := "test-" + strings.ToLower(rand.Text())
	server, err := create(t, address, name)
	if err != nil {
		t.Fatal(err)
	}
	handler := server
	if fault != nil {
		handler = func(w http.ResponseWriter, r *http.Request) { fault(w, r, server) }
	}
	proxy := httptest.NewServer(handler)
	t.Cleanup(proxy.Close)
	return Bucket{name, proxy.URL}
}

func create(t *testing.T, address, name string) (http.HandlerFunc, error) {
	if address == "" {
		return createFake(name)
	}
	return createReal(t, address, name)
}

func createFake(name string) (http.HandlerFunc, error) {
	backend := s3mem.New()
	server := gofakes3.New(backend).Server()
	return func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential="+key+"/") {
			http.Error(w, "<Error><Code>InvalidAccessKeyId</Code></Error>", http.StatusForbidden)
			return
		}
		server.ServeHTTP(w, r)
	}, backend.CreateBucket(name)
}

func createReal(t *testing.T, address, name string) (http.HandlerFunc, error) {
	u, err := url.Parse(address)
	if err != nil || !net.ParseIP(u.Hostname()).IsLoopback() {
		return nil, fmt.Errorf("-s3 %s: want a URL such as http://127.0.0.1:9000", address)
	}
	client := s3.New(s3.Options{BaseEndpoint: &address, Region: "us-east-1", UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider(key, key, "")})
	_, err = client.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name})
	return httputil.NewSingleHostReverseProxy(u).ServeHTTP, err
}
