// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"net/http"
	"slices"
	"strings"
)

var headers = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Client-Cert", "X-Real-Ip",
	"L5d-Client-Id"}

// Forwarded reports whether a request shows signs of a proxy. Istio's sidecar connects from 127.0.0.6. A plain TCP
// proxy cannot be recognized.
func Forwarded(r *http.Request) bool {
	return strings.HasPrefix(r.RemoteAddr, "127.0.0.6:") ||
		slices.ContainsFunc(headers, func(name string) bool { return r.Header.Get(name) != "" })
}
