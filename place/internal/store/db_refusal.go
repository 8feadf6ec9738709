// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/external"
)

// ErrCommitRefused means that a database server has refused a commit, and that no attempt at it was applied.
var ErrCommitRefused = errors.New("the database refused the commit")

// refusalRetry is how long a refused commit is repeated. It leaves time to tell the caller before its timeout.
const refusalRetry = time.Second

// refusal returns an ErrCommitRefused if err is the server's last word on c, and otherwise nil.
func (c *commit) refusal(err error, now time.Time) error {
	if !errors.Is(err, external.ErrRefused) || c.deadline.Sub(now) > Timeout-refusalRetry {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrCommitRefused, err)
}
