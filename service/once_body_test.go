// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// uploadRoutes sell once for each request, with the same message whatever its body is. stored counts the uploads.
func uploadRoutes(stored *int) func(*service.Service) http.Handler {
	upload := service.Handle(func(r *http.Request) (n int, err error) {
		way := r.PathValue("way")
		body := bufio.NewReaderSize(r.Body, 1<<20)
		switch way {
		case "before":
			err = json.NewDecoder(body).Decode(new(string))
		case "buffered":
			_, err = body.Peek(1)
		}
		if err == nil {
			n, err = banyan.Call(r.Context(), tills.Of(r.Header.Get("Idempotency-Key")), sell{})
		}
		switch {
		case err != nil, way == "never":
			return n, err
		case way == "counted":
			_, err = io.CopyN(io.Discard, r.Body, r.ContentLength)
		default:
			_, err = io.Copy(io.Discard, body)
		}
		if err == nil {
			*stored++
		}
		return n, err
	})
	mux := http.NewServeMux()
	mux.Handle("/limited/{way}", upload)
	mux.Handle("/unlimited/{way}", service.Unlimited(upload))
	return func(*service.Service) http.Handler { return mux }
}

func TestLongBodyIsCompared(t *testing.T) {
	var stored int
	servicetest.RunService(t, 2, func(c *servicetest.Cluster) {
		send := func(node int, path, end string, size int, chunked bool) int {
			var body io.Reader = strings.NewReader(`"` + strings.Repeat("x", size) + end + `"`)
			if chunked {
				body = io.MultiReader(body)
			}
			r := httptest.NewRequest("POST", path, body)
			r.Header.Set("Idempotency-Key", fmt.Sprint(path, size, chunked))
			w := c.Serve(node, r)
			if w.Code == http.StatusOK && strings.TrimSpace(w.Body.String()) != "1" {
				t.Errorf("%s has sold %s times", path, w.Body)
			}
			return w.Code
		}
		for _, path := range []string{"/limited/before", "/limited/buffered", "/limited/after", "/limited/counted",
			"/limited/never", "/unlimited/after"} {
			for _, size := range []int{10, 100 << 10, 500 << 10} {
				for _, chunked := range []bool{false, true} {
					if chunked && (path == "/limited/counted" || path == "/limited/never") {
						continue
					}
					first, repeat := send(0, path, "a", size, chunked), send(1, path, "a", size, chunked)
					before := stored
					other := send(1, path, "b", size, chunked)
					if first != 200 || repeat != 200 || other != 422 || stored != before {
						t.Errorf("%s, %d bytes, chunked %v: got %d and %d, and for another body %d with %d uploads",
							path, size, chunked, first, repeat, other, stored-before)
					}
				}
			}
		}
	}, tills, service.HTTP(uploadRoutes(&stored)), servicetest.FewShards())
}
