// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/task"
)

// A task links itself with its owner when it begins. The owner may have ended it before that.
func TestOwnerSurvivesEndingANewTask(t *testing.T) {
	bubble(t, func(r *rig) {
		for i := range 50 {
			if err := r.in(func(self *banyan.Self) error {
				k, err := task.Async(self, block)
				switch {
				case err != nil:
				case i%2 == 0:
					_, _, _ = k.Shutdown(self, time.Second)
				default:
					k.Kill()
				}
				return err
			}); err != nil {
				r.Fatal(err)
			}
			synctest.Wait()
			if len(r.o.ended) > 0 {
				r.Fatal("the owner has ended:", <-r.o.ended)
			}
		}
		r.tasksLeft(0)
	})
}

func TestOwnerEndsNormally(t *testing.T) {
	bubble(t, func(r *rig) {
		if err := r.in(func(self *banyan.Self) error {
			_, err := task.Async(self, block)
			return err
		}); err != nil {
			r.Fatal(err)
		}
		r.tasksLeft(1)
		_ = r.in(func(self *banyan.Self) error { self.Stop(nil); return nil })
		r.tasksLeft(0)
	})
}
