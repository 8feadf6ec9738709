// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/mapreduce"
)

func twoNodes() status {
	return status{Dir: "/src<script>", Nodes: []nodeStatus{
		{Short: "a", Name: "a", Process: &os.Process{Pid: 42}},
		{Short: "b", Name: "b", Process: &os.Process{Pid: 43}},
	}}
}

// progressAt returns the progress of a job of 100 MiB, of which node a has counted some.
func progressAt(term uint64, mib int64, retried uint64) mapreduce.Progress {
	counted := mapreduce.Totals{mapreduce.Bytes: {"a": mib << 20}}
	return mapreduce.Progress{Term: term, Phase: mapreduce.Mapping, Bytes: 100 << 20, Counted: counted, Retried: retried}
}

type answers = map[banyan.Atom]mapreduce.Progress

func TestStatusFollowsNewestCoordinator(t *testing.T) {
	s := twoNodes()
	for i, step := range []struct {
		answers     answers
		percent     float64
		retried     uint64
		coordinator int
	}{
		{answers{"a": progressAt(3, 10, 1), "b": {}}, 10, 1, 0},
		{answers{"a": progressAt(3, 20, 2), "b": {}}, 20, 2, 0},
		{answers{"b": {}}, 20, 2, -1},
		{answers{"a": progressAt(3, 20, 2), "b": progressAt(4, 30, 1)}, 30, 3, 1},
	} {
		now := time.Unix(int64(i), 0)
		s.update(step.answers, now)
		if s.Percent() != step.percent || s.Retried != step.retried || s.situation(now).leader != step.coordinator {
			t.Errorf("step %d: %+v", i, s)
		}
	}
}

func TestJobPage(t *testing.T) {
	l := &launcher{status: twoNodes()}
	for second := range int64(26) {
		l.status.update(answers{"a": progressAt(1, 2*second, 0)}, time.Unix(second, 0))
	}
	l.status.Nodes[1].setDown()
	html, err := l.showJob(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"coordinator", ">42<", "50 MB of 100 MB", "2.0 MB/s", "25.0 s", "&lt;script&gt;", `"b" disabled`} {
		if !strings.Contains(string(html), want) {
			t.Errorf("the page lacks %q:\n%s", want, html)
		}
	}
}

func TestActionsNeedToken(t *testing.T) {
	handler := new(launcher).actionHandler("kill", "secret")
	for form, want := range map[string]int{"token=guess&node=a": http.StatusForbidden, "token=secret&node=x": http.StatusConflict} {
		r := httptest.NewRequest(http.MethodPost, "/kill", strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		handler(w, r)
		if w.Code != want {
			t.Errorf("%s: status %d, want %d", form, w.Code, want)
		}
	}
}
