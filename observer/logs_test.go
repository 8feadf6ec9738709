// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"fmt"
	"html"
	"io"
	"log/slog"
	"regexp"
	"testing"
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

func TestLogsHavePagesAndASearch(t *testing.T) {
	n, _ := node(t)
	const records = 450
	kept, began := sysmon.KeepLog(slog.NewTextHandler(io.Discard, nil)), time.Now()
	word := fmt.Sprint("Paged", began.UnixNano()) // the records of a program are shared by its tests
	for i := range records {
		at := began.Add(time.Duration(i/7) * time.Microsecond) // several at a time
		if err := kept.Handle(t.Context(), slog.NewRecord(at, slog.LevelInfo, fmt.Sprintf("%s %d.", word, i), 0)); err != nil {
			t.Fatal(err)
		}
	}
	h := New(n, Options{Local: Inspector})
	want, pages := records-1, 0
	for address := "/logs?q=+p" + word[1:] + "+"; address != ""; pages++ {
		body := request(h, "GET", address, withLink, nil).Body.String()
		for _, m := range regexp.MustCompile(word+` (\d+)\.`).FindAllStringSubmatch(body, -1) {
			if m[1] != fmt.Sprint(want) {
				t.Fatalf("page %d has record %s, want %d", pages, m[1], want)
			}
			want--
		}
		address = ""
		if m := regexp.MustCompile(`rel="next" href="\.([^"]*)"`).FindStringSubmatch(body); m != nil {
			address = html.UnescapeString(m[1])
		}
	}
	if want != -1 || pages != 3 {
		t.Errorf("%d pages lack %d records", pages, want+1)
	}
}
