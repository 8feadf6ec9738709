// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/plaintext"
)

const progressInterval = 2 * time.Second

// progressLog writes the messages of a long command to standard error. It is safe for concurrent use.
type progressLog struct {
	mu   sync.Mutex
	w    io.Writer
	last time.Time // of the last periodic message
}

func newProgressLog(w io.Writer) *progressLog { return &progressLog{w: w, last: time.Now()} }

func (p *progressLog) print(message string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintln(p.w, plaintext.Of(message))
}

// periodic prints at most one message per progressInterval, and drops the others.
func (p *progressLog) periodic(message string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.last) >= progressInterval {
		p.last = time.Now()
		fmt.Fprintln(p.w, plaintext.Of(message))
	}
}
