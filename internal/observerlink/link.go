// SPDX-License-Identifier: Apache-2.0

package observerlink

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Link leads to one observer.
type Link struct {
	Address string // where it listens; "" if the program has mounted it in its own server
	Prefix  string
	Secret  string // "" if it has users
}

// URL returns the link. host is used if the observer listens on all interfaces.
func (l Link) URL(host string) string {
	address := cmp.Or(l.Address, "HOST:PORT")
	if own, port, err := net.SplitHostPort(l.Address); err == nil && (own == "" || net.ParseIP(own).IsUnspecified()) {
		address = net.JoinHostPort(host, port)
	}
	url := "http://" + address + l.Prefix + "/"
	if l.Secret != "" {
		url += "#secret=" + l.Secret
	}
	return url
}

// maxLinks bounds the list, because a mounted observer is never closed.
const maxLinks = 16

type list struct {
	mu    sync.Mutex
	links []Link
}

// Publish adds a link to those of a node, until remove is called. It prints one with a secret if a person is watching.
func Publish(node nodelocal.Node, l Link) (remove func()) {
	all := nodelocal.Shared[list](node)
	all.mu.Lock()
	all.links = append(all.links[max(0, len(all.links)-maxLinks+1):], l)
	all.mu.Unlock()
	if out := terminal(); out != nil && l.Secret != "" {
		fmt.Fprintln(out, "The observer is at", l.URL("127.0.0.1"))
	}
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.links = slices.DeleteFunc(all.links, func(other Link) bool { return other == l })
	}
}

// Of returns the links of a node, oldest first.
func Of(node nodelocal.Node) []Link {
	all := nodelocal.Shared[list](node)
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.links)
}

// terminal returns the program's terminal, or nil if its output may be a log.
func terminal() io.Writer {
	return terminalOf(os.Getppid(), []string{"/proc/1/fd/1", "/proc/1/fd/2"}, os.Stderr, os.Stdout)
}

// terminalOf is terminal for a process with the given parent and outputs. logs are the outputs of process 1.
func terminalOf(parent int, logs []string, outputs ...*os.File) io.Writer {
	// The terminal of a container's main process is its log, and that of a daemon is the console.
	if parent <= 1 {
		return nil
	}
	var ignored []os.FileInfo
	for _, path := range append(logs, os.DevNull) {
		info, _ := os.Stat(path) // SameFile accepts nil
		ignored = append(ignored, info)
	}
	for _, f := range outputs {
		info, err := f.Stat()
		isIgnored := slices.ContainsFunc(ignored, func(other os.FileInfo) bool { return os.SameFile(info, other) })
		if err == nil && info.Mode()&os.ModeCharDevice != 0 && !isIgnored {
			return f
		}
	}
	return nil
}
