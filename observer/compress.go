// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"sync"
)

// compressors are large, so they are used again.
var compressors = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(io.Discard, gzip.BestSpeed) // the level is valid
	return z
}}

// compressed is an answer that is written with gzip.
type compressed struct {
	http.ResponseWriter
	z *gzip.Writer
}

// Write compresses.
func (c compressed) Write(b []byte) (int, error) { return c.z.Write(b) }

// compress has h answer with gzip where that is wanted. What another site has asked for is not compressed: the length
// would tell whether its words stand in the page.
func compress(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Vary", "Accept-Encoding")
		if !acceptsGzip(r) || r.Header.Get("Sec-Fetch-Site") == "cross-site" || w.Header().Get("Content-Encoding") != "" {
			h.ServeHTTP(w, r)
			return
		}
		z := compressors.Get().(*gzip.Writer)
		z.Reset(w)
		w.Header().Set("Content-Encoding", "gzip")
		h.ServeHTTP(compressed{w, z}, r)
		_ = z.Close() // who looks may have gone
		compressors.Put(z)
	})
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(strings.ReplaceAll(r.Header.Get("Accept-Encoding"), " ", ""), ",") {
		if name, weight, weighted := strings.Cut(coding, ";q="); name == "gzip" {
			return !weighted || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}
