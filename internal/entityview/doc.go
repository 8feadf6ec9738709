// SPDX-License-Identifier: Apache-2.0

// Package entityview connects the observer's entity pages to package introspect/storage without adding to the public
// API of either. A storage embeds a [Provider], and the observer gets its [Source] with [Of].
package entityview
