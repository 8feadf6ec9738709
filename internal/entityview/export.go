// SPDX-License-Identifier: Apache-2.0

package entityview

// Exporting is a context key. It marks a call of place.Remote.State as part of an export, for the audit trail.
type Exporting struct{}
