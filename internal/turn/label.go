// SPDX-License-Identifier: Apache-2.0

package turn

// Labeled is one of Banyan's own messages that a user's process handles. Logs, errors and the observer show its label
// in place of the name of its type.
type Labeled interface {
	// MessageLabel is called on the zero value. The labels that one process can get must differ.
	MessageLabel() string
}

// Wrapper is one of Banyan's own messages that runs the handler of a user's message, such as a post. It waits for its
// turn with the wrappers of the same message type.
type Wrapper interface {
	// WrappedName returns the registered name of the user's message.
	WrappedName() string
}
