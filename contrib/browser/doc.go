// SPDX-License-Identifier: Apache-2.0

// Package browser tests the observer in a real browser. It has no API, and is a separate module so that Banyan does not
// depend on the browser driver. The tests need Chromium, and axe-core for the accessibility checks:
//
//	npm install --no-save        # in this directory
//	go test -v .
//	go test -v . -run Pages -shots DIR      # saves screenshots of each page: wide and narrow, light and dark
//	go test -v . -run Pages -url http://127.0.0.1:4040/ -shots DIR    # the same for a running program
//
// If either is missing, the tests are skipped, or fail if BANYAN_BROWSER=1 is set. "bash .ci/nightly contrib" installs
// both and sets that variable.
package browser
