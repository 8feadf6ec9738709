// SPDX-License-Identifier: Apache-2.0

package service

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	opaque "google.golang.org/protobuf/cmd/protoc-gen-go/testdata/nameclash/test_name_clash_opaque3"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/banyan-go/banyan/place"
)

func TestProtobufMessagesReachClients(t *testing.T) {
	m := opaque.M0_builder{I1: 7}.Build()
	dynamic := dynamicpb.NewMessage(m.ProtoReflect().Descriptor())
	for field, value := range m.ProtoReflect().Range {
		dynamic.Set(field, value)
	}
	var byKey place.Map[string, *opaque.M0]
	byKey.Set("a", m)
	type embedding struct {
		*opaque.M0
		Next *opaque.M0
	}
	type tagged struct {
		*opaque.M0 `json:"m"`
	}
	open := &timestamppb.Timestamp{Seconds: 5}
	openJSON, _ := json.Marshal(open)
	for _, c := range []struct {
		value any
		want  string
	}{
		{m, `{"i1":7}`},
		{dynamic, `{"i1":7}`},
		{(*opaque.M0)(nil), `null`},
		{struct{ A, B *opaque.M0 }{A: m}, `{"A":{"i1":7},"B":null}`},
		{map[string]any{"a": []*opaque.M0{m}}, `{"a":[{"i1":7}]}`},
		{byKey, `{"a":{"i1":7}}`},
		{embedding{m, m}, `{"Next":{"i1":7},"i1":7}`},
		{embedding{}, `{"Next":null}`},
		{tagged{m}, `{"m":{"i1":7}}`},
		{open, string(openJSON)},
	} {
		answer, stream, events := httptest.NewRecorder(), httptest.NewRecorder(), httptest.NewRecorder()
		request := httptest.NewRequest("GET", "/", nil)
		Answer(answer, c.value, nil)
		if got := answer.Body.String(); got != c.want+"\n" {
			t.Errorf("Answer(%T): got %q, want %q", c.value, got, c.want)
		}
		Stream(stream, request, func(yield func(any, error) bool) { yield(c.value, nil) })
		news := make(chan any, 1)
		news <- c.value
		close(news)
		Events(events, request, news)
		for name, w := range map[string]*httptest.ResponseRecorder{"Stream": stream, "Events": events} {
			if got := w.Body.String(); !strings.Contains(got, "data: "+c.want+"\n\n") {
				t.Errorf("%s(%T): got %q, want %q", name, c.value, got, c.want)
			}
		}
	}
}
