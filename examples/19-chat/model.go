// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"
	"strings"
	"time"

	"github.com/banyan-go/banyan/service"
)

// Model streams the answer to a question.
type Model func(ctx context.Context, question string) iter.Seq2[string, error]

// newModel stands in for the client of a language model. It repeats the question slowly.
func newModel(context.Context, *service.Service) (Model, error) {
	return func(ctx context.Context, question string) iter.Seq2[string, error] {
		return func(yield func(string, error) bool) {
			for word := range strings.SplitAfterSeq("You asked: "+question, " ") {
				select {
				case <-ctx.Done():
					yield("", ctx.Err())
					return
				case <-time.After(200 * time.Millisecond):
				}
				if !yield(word, nil) {
					return
				}
			}
		}
	}, nil
}
