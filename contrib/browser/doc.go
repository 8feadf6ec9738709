// SPDX-License-Identifier: Apache-2.0

// Package browser holds the observer's tests in a real browser. It is a module of its own, so that nobody
// else carries what drives the browser. It needs Chromium, and axe-core for the rules of accessibility:
//
//	npm install --no-save        # in this folder
//	go test -v .
//	go test -v . -run Pages -shots DIR      # leaves a picture of each page, wide and narrow, light and dark
//	go test -v . -run Pages -url http://127.0.0.1:4040/ -shots DIR    # of a program that runs
//
// Without them the tests say so, and are skipped; BANYAN_BROWSER=1 makes that a failure.
// "bash .ci/nightly contrib" installs both, and sets the variable.
package browser
