// SPDX-License-Identifier: Apache-2.0

// Package chromium drives a headless Chromium for tests of the root module. It speaks the DevTools protocol over a
// pipe, so that the module needs no browser library.
//
// As in contrib/browser, a test is skipped without Chromium, and BANYAN_BROWSER=1 makes that a failure.
package chromium
