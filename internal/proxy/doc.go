// SPDX-License-Identifier: Apache-2.0

// Package proxy recognizes requests that a local proxy has forwarded, and that therefore only look local.
package proxy
