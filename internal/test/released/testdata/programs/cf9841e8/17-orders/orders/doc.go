// SPDX-License-Identifier: Apache-2.0

// Package orders charges for an order, waits for its approval, and ships it. If the order fails or is canceled, the
// payment is refunded. The workflow is in order.go. The routes have no authentication.
package orders
