// SPDX-License-Identifier: Apache-2.0

package turn

import "errors"

// ErrRetryAfter matches the errors of place.NotNow. The runtime wraps such an answer in a banyan.NestedError, so
// that a caller that passes it on is not taken for its author.
var ErrRetryAfter = errors.New("retry after a delay")
