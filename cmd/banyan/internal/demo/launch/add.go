// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// keyFile is where a run leaves what another program of the same user needs to ask something of it.
const keyFile = "page.json"

// key is its content: the page's address and token.
type key struct{ URL, Token string }

// ErrNoDemo says that there is no run to add a node to.
var ErrNoDemo = errors.New("no demo with a status page is running here: start one with banyan demo")

func leaveKey(dir, url, token string) error {
	b, err := json.Marshal(key{url, token})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, keyFile), b, 0o600)
}

// Add asks the run that was started last on this machine, by this user, for one more node, and says which it is. ErrNoDemo if there is
// none.
func Add(ctx context.Context) (string, error) {
	files, err := filepath.Glob(filepath.Join(os.TempDir(), "banyan-demo-*", keyFile))
	if err != nil {
		return "", err
	}
	began := func(file string) time.Time {
		if info, err := os.Stat(file); err == nil {
			return info.ModTime()
		}
		return time.Time{}
	}
	slices.SortFunc(files, func(a, b string) int { return began(b).Compare(began(a)) })
	for _, file := range files {
		k, err := readKey(file)
		if err != nil {
			continue // it has just ended, or is somebody else's
		}
		what, err := k.add(ctx)
		var gone *url.Error
		if errors.As(err, &gone) && ctx.Err() == nil {
			continue // what a run left behind that was killed
		}
		return what, err
	}
	return "", ErrNoDemo
}

// readKey reads what leaveKey wrote. The directory is open to all users of the machine, so a file that others may
// read is not taken for one: one that only its owner may read is ours, since we can.
func readKey(file string) (k key, err error) {
	f, err := os.Open(file)
	if err != nil {
		return k, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return k, err
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 { // there each user has a directory of his own
		return k, fmt.Errorf("%s is accessible to other users", file)
	}
	return k, json.NewDecoder(io.LimitReader(f, 4<<10)).Decode(&k)
}

func (k key) add(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	body := strings.NewReader(url.Values{"token": {k.Token}}.Encode())
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, k.URL+"add", body)
	if err != nil {
		return "", err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	if err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", k.URL, strings.TrimSpace(string(text)))
	}
	return strings.TrimSpace(string(text)), nil
}
