// SPDX-License-Identifier: Apache-2.0

package service

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
)

func TestBoundaryDoesNotIdentifyARequest(t *testing.T) {
	identity := func(boundary, value string, read func(io.Reader) io.Reader) string {
		body := "--" + boundary + "\r\nContent-Disposition: form-data; name=\"f\"\r\n\r\n" + value + "\r\n--" + boundary + "--\r\n"
		r := httptest.NewRequest("POST", "/", strings.NewReader(body))
		r.Header.Set("Content-Type", "multipart/form-data; boundary="+boundary)
		k := newKeyedRequest(&exchange{}, r, "key")
		if got, err := io.ReadAll(read(r.Body)); string(got) != body || err != nil {
			t.Errorf("the handler has read %q, %v", got, err)
		}
		return k.Identity(false)
	}
	first := identity("aaa", "tea", iotest.HalfReader)
	if identity("a-longer-one", "tea", iotest.OneByteReader) != first {
		t.Error("a form with another boundary is another request")
	}
	if identity("aaa", "pie", iotest.HalfReader) == first {
		t.Error("a form with another value is the same request")
	}
}
