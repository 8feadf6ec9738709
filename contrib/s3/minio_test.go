// SPDX-License-Identifier: Apache-2.0

package s3_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
)

// attach appends to the scan of an account, and returns its checksum.
type attach struct{ Data []byte }

func (m attach) Call(a *account, _ *banyan.Self) (uint32, error) {
	a.Scan = append(a.Scan, m.Data...)
	return crc32.ChecksumIEEE(a.Scan), nil
}

func init() { banyan.RegisterCall[attach]("%attach") }

// startMinIO returns the URL of a server that runs until the test ends.
func startMinIO(t *testing.T) string {
	program, dir := needs.Program(t, "minio", "minio"), t.TempDir()
	group := harness.New(t)
	address := fmt.Sprint("127.0.0.1:", group.Port())
	_, err := group.Start(harness.Cmd(program, "server", "--quiet", "--address", address, "--certs-dir", dir+"/certs", dir+"/data").
		WithEnv("MINIO_ROOT_USER="+os.Getenv("AWS_ACCESS_KEY_ID"), "MINIO_ROOT_PASSWORD="+os.Getenv("AWS_SECRET_ACCESS_KEY"),
			"MINIO_BROWSER=off", "MINIO_UPDATE=off", "HOME="+dir))
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check(t, group.Await(ctx, "MinIO", func(ctx context.Context) error {
		_, err := harness.Request(ctx, http.DefaultClient, "GET", "http://"+address+"/minio/health/cluster")
		return err
	}))
	return "http://" + address
}

// TestMinIO restores a full backup of three parts, with and without its last increments. conda-forge has the program
// as minio-server.
func TestMinIO(t *testing.T) {
	needs.Nightly(t)
	var loaded atomic.Bool
	var parts atomic.Int64
	url := s3test.NewAt(t, startMinIO(t), func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if !loaded.Load() { // the first full backup must have all of the data
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if r.URL.Query().Has("partNumber") && strings.HasSuffix(r.URL.Path, ".backup.zst") {
			parts.Add(1)
		}
		next.ServeHTTP(w, r)
	}).URL("prod") + "&part-size=5MiB"
	t.Chdir(t.TempDir()) // a service leaves the file "s3:" there

	// grow attaches random bytes to each account, and returns the checksums.
	grow := func(node *service.Embedded, size int) (sums [48]uint32) {
		t.Helper()
		ctx, cancel := context.WithTimeout(node.Context(t.Context()), time.Minute)
		defer cancel()
		for i := range sums {
			data := make([]byte, size)
			rand.Read(data)
			sum, err := banyan.Call(ctx, accounts.Of(strconv.Itoa(i)), attach{data})
			check(t, err)
			sums[i] = sum
		}
		return sums
	}
	node := openBank(t, "-backup-dir", url, "-backup-increments", "1s")
	grow(node, 256<<10)
	loaded.Store(true)
	awaitIncrement(t, url)
	earlier := grow(node, 1)
	point := awaitIncrement(t, url)
	newest := grow(node, 1)
	last := awaitIncrement(t, url)
	check(t, node.Close())
	if parts.Load() != 3 || last.Chain != point.Chain {
		t.Errorf("full backups had %d parts, want one with 3", parts.Load())
	}

	node = openBank(t, "-restore", url, "-restore-before", point.Time.Format(time.RFC3339Nano))
	if grow(node, 0) != earlier {
		t.Errorf("%s has other data", point.Name())
	}
	check(t, node.Close())
	if grow(openBank(t, "-restore", url), 0) != newest {
		t.Error("the newest point has other data")
	}
}
