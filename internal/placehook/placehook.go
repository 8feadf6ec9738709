// SPDX-License-Identifier: Apache-2.0

package placehook

import "context"

// Dial makes the node of ctx a client of the cluster of the given members, until the node stops. It returns when one of
// them has answered. Dial is set when package place is initialized.
var Dial func(ctx context.Context, members []string) error
