// SPDX-License-Identifier: Apache-2.0

package service

import (
	"hash/crc32"
	"net/http"
	"strconv"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/routehint"
)

// A proxy saves a hop if it sends a request to the node that holds its entity. It learns where that is from two
// response headers, which it asks for with routeHeader: see docs/deployment.md.
const (
	routeHeader  = "Banyan-Route"
	nodeHeader   = "Banyan-Node"   // the id of the node that responds
	holderHeader = "Banyan-Holder" // the id of the node that holds the request's first entity
)

// withRouteHints adds the headers to the responses of h, for requests that ask for them. It must run outside
// withLimits, whose handlers expect an *exchange.
func withRouteHints(h http.Handler, node banyan.Atom) http.Handler {
	id := routeID(node)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.Header[routeHeader]) == 0 {
			h.ServeHTTP(w, r)
			return
		}
		ctx, recorder := routehint.With(r.Context())
		hinted := &hintWriter{ResponseWriter: w, nodeID: id, recorder: recorder}
		h.ServeHTTP(hinted, r.WithContext(ctx))
		hinted.addHints() // if the handler has written nothing, the server sends the header next
	})
}

// routeID returns the id of a node: a number, because HAProxy's stick tables cannot store text as a value. It is never
// 0, which a table returns for an unknown key. All builds must compute the same id, so the function must not change.
func routeID(node banyan.Atom) string {
	sum := crc32.ChecksumIEEE([]byte(node))
	return strconv.FormatUint(uint64(max(sum, 1)), 10)
}

// hintWriter adds the headers at the last moment, when the handler has made its calls.
type hintWriter struct {
	http.ResponseWriter
	nodeID   string
	recorder *routehint.Recorder
	added    sync.Once
}

// addHints replaces any values that the handler has copied from the response of another service.
func (w *hintWriter) addHints() {
	w.added.Do(func() {
		header := w.Header()
		header.Set(nodeHeader, w.nodeID)
		if holder, ok := w.recorder.Holder(); ok {
			header.Set(holderHeader, routeID(holder))
		} else {
			header.Del(holderHeader)
		}
	})
}

func (w *hintWriter) WriteHeader(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols { // another header follows any other 1xx
		w.addHints()
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *hintWriter) Write(p []byte) (int, error) {
	w.addHints()
	return w.ResponseWriter.Write(p)
}

func (w *hintWriter) FlushError() error {
	w.addHints()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// CloseNotify is for exchange.CloseNotify, which does not unwrap.
func (w *hintWriter) CloseNotify() <-chan bool {
	if n, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return n.CloseNotify()
	}
	return nil
}

// Unwrap lets http.ResponseController set deadlines and hijack the connection.
func (w *hintWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
