// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/internal/test/soak/workload"
)

// startBucket starts SeaweedFS with one bucket, and writes the file backups.env that the manual asks for.
func startBucket(work string) {
	const key, secret = "drill", "drill-secret"
	identities := fmt.Sprintf(`{"identities":[{"name":"shop","actions":["Read","Write","List"],
		"credentials":[{"accessKey":%q,"secretKey":%q}]}]}`, key, secret)
	check(os.WriteFile(filepath.Join(work, "s3.json"), []byte(identities), 0o600))
	shell(work, "mkdir bucket; mount -t tmpfs none bucket")
	startServer(work, "weed server -dir bucket -ip "+gateway+` -s3 -s3.config s3.json -s3.localSocket s3.socket
		-filer.localSocket filer.socket -master.telemetry=false -master.volumeSizeLimitMB 64 -volume.max 0`)
	await("the bucket", func() error {
		out := shell(work, "echo s3.bucket.create -name backups | timeout 20 weed shell -master "+gateway+":9333 || true")
		return unless(strings.Contains(out, "created bucket"), out)
	})
	settings := "BANYAN_BACKUP_DIR=s3://backups/shop?endpoint=http://" + gateway + ":8333\n" +
		"BANYAN_BACKUP_INCREMENTS=5s\n" +
		"AWS_ACCESS_KEY_ID=" + key + "\n" +
		"AWS_SECRET_ACCESS_KEY=" + secret + "\n"
	check(os.WriteFile(filepath.Join(work, "shop", "backups.env"), []byte(settings), 0o600))
}

// awaitRestorePoint returns the time of a restore point that has every write that was acknowledged before the call.
func (o *operator) awaitRestorePoint() (taken time.Time) {
	began := time.Now()
	await("a restore point", func() error {
		var points []struct{ Time time.Time }
		out := o.run("kubectl exec shop-0 -- banyan backup ls -o json 2>/dev/null")
		check(json.Unmarshal([]byte(out), &points))
		if len(points) > 0 {
			taken = points[len(points)-1].Time
		}
		return unless(taken.After(began), out)
	})
	return taken
}

// restoreToTime restores a point that is not the newest one. It then retires the old database, and resumes.
func (o *operator) restoreToTime() {
	const heading, exampleTime = "Restore to a time", "2027-01-31T14:05:00Z"
	ctx := context.Background()
	backedUp := o.carts.Snapshot()
	before := o.awaitRestorePoint()
	check(o.reader.Do(ctx, "POST /cart/latecomer/tea", "late").Err())
	o.awaitRestorePoint()

	commands := strings.Replace(o.manual.commands(heading), exampleTime, before.Format(time.RFC3339Nano), 1)
	o.restore(heading, commands, backedUp)
	items := must(soak.Get[[]string](ctx, o.reader, "/cart/latecomer"))
	check(unless(len(items) == 0, "a write after the time was restored"))
	o.step("Retire the old database", true, func() {
		o.applyRemedy("backups of another database", `banyan backup retire \S+ \w+ --successor \w+`)
		o.resume()
	})
}

// resume lets the work of a restored database run.
func (o *operator) resume() {
	o.run("kubectl rollout status statefulset/shop")
	o.applyRemedy("work is paused", "banyan job resume --all")
}

// restore runs the commands of a restore, and checks that it has every write that was backed up.
func (o *operator) restore(name, commands string, backedUp *workload.Carts) {
	o.load.Stop()
	o.carts.RollBack(backedUp)
	began := time.Now()
	o.run(commands)
	check(o.carts.Audit(context.Background(), o.reader))
	log.Printf("%-26s %6v restored=%d", name, time.Since(began).Round(time.Second), backedUp.Len())
	check(o.kubelet.failure())
	o.startLoad()
}
