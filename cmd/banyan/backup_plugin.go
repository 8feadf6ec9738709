// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime/debug"
	"sync"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/backupset"
)

// pluginStore reaches a backup.Store through the program banyan-SCHEME, so that this command needs no storage clients.
type pluginStore struct{ program, url string }

func openPlugin(url string) (backup.Store, error) {
	scheme := backupset.Scheme(url)
	program, err := exec.LookPath("banyan-" + scheme)
	if err == nil {
		return pluginStore{program, url}, nil
	}
	remedy := "install it, or give the path of a local copy of the backups"
	if scheme == "s3" {
		build, _ := debug.ReadBuildInfo() // nil if there is none
		remedy = s3InstallHint(fetchedVersion(build))
	}
	return nil, fmt.Errorf("%s:// needs the program banyan-%[1]s in PATH: %s", scheme, remedy)
}

// s3InstallHint says how to install banyan-s3, given the result of fetchedVersion. Only a release can be fetched.
func s3InstallHint(fetched string) string {
	if fetched == "" || pseudoVersion.MatchString(fetched) {
		return `run "go install -C contrib/s3 ./cmd/banyan-s3" in a checkout of Banyan`
	}
	return `run "go install github.com/banyan-go/banyan/contrib/s3/cmd/banyan-s3@` + fetched + `"`
}

func (p pluginStore) Put(ctx context.Context, name string, content io.Reader) error {
	out, err := p.run(ctx, content, "put", p.url, name)
	if err != nil {
		return err
	}
	defer out.Close()
	_, err = io.Copy(io.Discard, out)
	return err
}

func (pluginStore) Delete(context.Context, string) error { return errors.ErrUnsupported }

func (p pluginStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return p.run(ctx, nil, "get", p.url, name)
}

func (p pluginStore) List(ctx context.Context, after string) (list []backup.Object, _ error) {
	r, err := p.run(ctx, nil, "list", p.url)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	for in := json.NewDecoder(r); ; {
		var o backup.Object
		switch err := in.Decode(&o); {
		case err == io.EOF:
			return list, nil
		case err != nil:
			return nil, coded{exitFailed, fmt.Errorf("list backups: %w", err)}
		case o.Name > after:
			list = append(list, o)
		}
	}
}

// run returns the program's output, which ends with an error if the program fails.
func (p pluginStore) run(ctx context.Context, stdin io.Reader, args ...string) (io.ReadCloser, error) {
	var message errorText
	cmd := exec.CommandContext(ctx, p.program, args...)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = stdin, &message, time.Second
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	return &pluginOutput{out: out, kill: cmd.Process.Kill, wait: sync.OnceValue(func() error {
		if err := cmd.Wait(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			return coded{exitFailed, fmt.Errorf("%s %s: %s (%w)", p.program, args[0], bytes.TrimSpace(message), err)}
		}
		return nil
	})}, nil
}

type pluginOutput struct {
	out        io.Reader
	kill, wait func() error
	err        error // of the last read
}

func (o *pluginOutput) Read(b []byte) (n int, _ error) {
	if o.err == nil {
		n, o.err = o.out.Read(b)
		if o.err == io.EOF {
			o.err = cmp.Or(o.wait(), io.EOF)
		}
	}
	return n, o.err
}

func (o *pluginOutput) Close() error {
	_ = o.kill() // it may have exited
	_ = o.wait() // Read reports failures
	return nil
}

// errorText keeps the first 4 KiB that are written to it.
type errorText []byte

func (t *errorText) Write(b []byte) (int, error) {
	*t = append(*t, b[:min(len(b), 4<<10-len(*t))]...)
	return len(b), nil
}
