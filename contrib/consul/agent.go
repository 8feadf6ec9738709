// SPDX-License-Identifier: Apache-2.0

package consul

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	_ "github.com/banyan-go/banyan/contrib/consul/internal/fit" // checks the version of Banyan
	"github.com/banyan-go/banyan/internal/textfile"
)

// agent is where requests go, and what goes with them.
type agent struct {
	url    *url.URL
	query  url.Values // with each request
	token  string
	user   *url.Userinfo
	client *http.Client
	own    bool // the client is ours
}

// agent reads the environment variables that Consul's own clients have. What cannot be read is an error: the wrong
// agent would be asked, or a token would go out in clear.
func (s Service) agent() (*agent, error) {
	secure, err := yes("CONSUL_HTTP_SSL", false)
	if err != nil {
		return nil, err
	}
	text := cmp.Or(s.Agent, os.Getenv("CONSUL_HTTP_ADDR"), "127.0.0.1:8500")
	scheme, rest, ok := strings.Cut(text, "://")
	if !ok {
		scheme, rest = "http", text
	}
	socket := ""
	switch {
	case scheme == "unix":
		socket, scheme, rest = rest, "http", "localhost"
	case scheme != "http" && scheme != "https":
		return nil, fmt.Errorf("the agent's address %q: want host:port, or one with http://, https:// or unix://", text)
	case secure:
		scheme = "https" // also where http:// is said, as Consul's clients do
	}
	a := &agent{query: url.Values{}, client: s.Client}
	a.url, err = url.Parse(scheme + "://" + strings.TrimSuffix(rest, "/"))
	if err != nil || a.url.Host == "" {
		return nil, fmt.Errorf("the agent's address %q: %w", text, cmp.Or(err, errors.New("it names no host")))
	}
	a.token, err = s.token()
	if err != nil {
		return nil, err
	}
	if auth := os.Getenv("CONSUL_HTTP_AUTH"); auth != "" {
		name, password, _ := strings.Cut(auth, ":")
		a.user = url.UserPassword(name, password)
	}
	for variable, key := range map[string]string{"CONSUL_NAMESPACE": "ns", "CONSUL_PARTITION": "partition"} {
		if v := os.Getenv(variable); v != "" {
			a.query.Set(key, v)
		}
	}
	if a.client != nil {
		return a, nil
	}
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true}
	t.TLSClientConfig, err = tlsConfig()
	if err != nil {
		return nil, err
	}
	if socket != "" {
		t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		}
	}
	// Go would take the token along to wherever an answer points.
	a.client, a.own = &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, true
	return a, nil
}

// close gives back the connections of our own client.
func (a *agent) close() {
	if a.own {
		a.client.CloseIdleConnections()
	}
}

// token is the one to be sent, from where somebody has put it.
func (s Service) token() (string, error) {
	if s.Token != "" {
		return s.Token, nil
	}
	path := os.Getenv("CONSUL_HTTP_TOKEN_FILE")
	if path == "" {
		return strings.TrimSpace(os.Getenv("CONSUL_HTTP_TOKEN")), nil
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("CONSUL_HTTP_TOKEN_FILE: %w", err)
	}
	text, err := textfile.Decode(b)
	if err != nil {
		return "", fmt.Errorf("CONSUL_HTTP_TOKEN_FILE: %s: %w", path, err)
	}
	return strings.TrimSpace(text), nil
}

// yes reads a variable that says whether.
func yes(variable string, def bool) (bool, error) {
	text := os.Getenv(variable)
	if text == "" {
		return def, nil
	}
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("%s=%s: want true or false", variable, text)
	}
	return v, nil
}

// tlsConfig is how an agent proves who it is, and we to it.
func tlsConfig() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: os.Getenv("CONSUL_TLS_SERVER_NAME")}
	verify, err := yes("CONSUL_HTTP_SSL_VERIFY", true)
	if err != nil {
		return nil, err
	}
	c.InsecureSkipVerify = !verify
	files := []string{}
	if dir := os.Getenv("CONSUL_CAPATH"); dir != "" {
		files, err = filepath.Glob(filepath.Join(dir, "*"))
		files = slices.DeleteFunc(files, func(file string) bool { // a volume of Kubernetes has ..data beside its files
			info, err := os.Stat(file)
			return err == nil && info.IsDir()
		})
		if err != nil || len(files) == 0 {
			return nil, fmt.Errorf("CONSUL_CAPATH=%s: there are no files", dir)
		}
	}
	if file := os.Getenv("CONSUL_CACERT"); file != "" { // which goes before the directory
		files = []string{file}
	}
	for _, file := range files {
		pem, err := textfile.ReadPEM(file)
		if err != nil {
			return nil, fmt.Errorf("CONSUL_CACERT or CONSUL_CAPATH: %w", err)
		}
		if c.RootCAs == nil {
			c.RootCAs = x509.NewCertPool()
		}
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("CONSUL_CACERT or CONSUL_CAPATH: %s has no certificate", file)
		}
	}
	if cert, key := os.Getenv("CONSUL_CLIENT_CERT"), os.Getenv("CONSUL_CLIENT_KEY"); cert != "" || key != "" {
		pair, err := textfile.KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// do makes one request.
func (a *agent) do(ctx context.Context, method, path string, query url.Values, body []byte) ([]byte, http.Header, error) {
	all := url.Values{}
	for _, values := range []url.Values{a.query, query} {
		for k, v := range values {
			all[k] = v
		}
	}
	to := a.url.String() + path
	if len(all) > 0 {
		to += "?" + all.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, method, to, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	if a.token != "" {
		req.Header.Set("X-Consul-Token", a.token)
	}
	if a.user != nil {
		password, _ := a.user.Password()
		req.SetBasicAuth(a.user.Username(), password)
	}
	r, err := a.client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer r.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	switch {
	case err != nil:
		return nil, nil, err
	case r.StatusCode != http.StatusOK:
		return nil, nil, fmt.Errorf("the agent says %s: %.200s", r.Status, bytes.TrimSpace(answer))
	case len(answer) > maxBody:
		return nil, nil, errors.New("the answer is too long")
	}
	return answer, r.Header, nil
}
