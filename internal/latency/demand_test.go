// SPDX-License-Identifier: Apache-2.0

package latency

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnDemandRecordsOnlyWhileRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Recorder
		r.Enable()
		if r.Plain.Active() {
			t.Fatal("active before the first read")
		}
		observe := func() { r.Plain.Observe(Labels{Operation: Call}, time.Now()) }
		r.Plain.Recent()
		for i := range 5 {
			<-time.After(Linger - time.Second)
			observe()
			if list, _ := r.Plain.Recent(); len(list) != 1 {
				t.Fatalf("read %d has not prolonged the recording: %v", i, list)
			}
		}
		<-time.After(Linger + time.Second)
		observe()
		if r.Plain.Active() {
			t.Error("still active without a reader")
		}
		if list, period := r.Plain.Recent(); len(list) != 0 || period != 0 {
			t.Errorf("a new recording begins with %v over %v", list, period)
		}
		if all := r.All(); len(all) != 0 {
			t.Errorf("the metrics have %v", all)
		}
	})
}
