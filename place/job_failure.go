// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file has what becomes of a job that is given up.

// maxJobError bounds the encoded error of an attempt.
const maxJobError = 16 << 10

// encodeJobError returns nil if only the text of the error can be kept.
func encodeJobError(err error) (encoded []byte) {
	_ = guard.Call(func() { encoded, _ = itemcodec.Encode(err) }) // a method of err may panic
	if len(encoded) > maxJobError {
		return nil
	}
	return encoded
}

// reportedError returns the error for OnFailure. It is decoded even on the node of the attempt, so that programs do not
// come to rely on its type.
func reportedError(job store.Item, result jobResult) error {
	err, undecodable := itemcodec.Decode[error](result.Error)
	if undecodable != nil || err == nil {
		err = failure.Also(errors.New(job.Error), job.ErrorCode)
		err = errclass.Also(err, errclass.Leaves(job.ErrorLeaves))
	}
	if job.Doubt == store.InDoubt {
		return doubtfulError{err}
	}
	return err
}

// doubtAfter returns whether a job may have taken effect, once an attempt has had a result. No error rules that out.
func (r *jobRunner) doubtAfter(p dueJob, result jobResult) store.Doubt {
	if result.State != runExpired && !result.Setback.Unattempted {
		return store.InDoubt
	}
	// The last holder may have begun an attempt without a note, and a restore forgets the attempts since its backup.
	if p.Inherited || p.FirstDue < r.o.p.restored {
		return store.InDoubt
	}
	if first := p.Doubt == store.UnknownDoubt && p.Failed == 0; first || p.Doubt == store.Unattempted {
		return store.Unattempted
	}
	return store.InDoubt
}

// giveUp reports a job to its sender, or else makes it a dead letter. held is as in jobResult.
func (r *jobRunner) giveUp(p dueJob, item store.Item, cause error, held bool) {
	c := p.c
	// A job that was canceled or replaced while it ran must not be reported as failed.
	if current, err := c.IsCurrent(p.Parcel); err == nil && !current {
		c.Remove(p.Parcel)
		return
	}
	if report := r.d.job.onFailure; report != nil && c.answerable() && !held {
		m, err := report(carry.Set(item.Carried).Into(context.Background()), item.Data, cause)
		if err == nil {
			logqueue.Of(c.p.node).Warn("job failed for good, reporting to its sender", append(attrsOf(item), "error", item.Error)...)
			c.Replace(p.Parcel, c.toSender(item, m), queue.AsNew)
			return
		}
		item.Error += "; OnFailure failed: " + setbackOf(err).Text
	}
	c.bury(p.Parcel, item)
}
