// SPDX-License-Identifier: Apache-2.0

package placehook

// RemindersOf and the name of a kind is the name for place.Remote.PauseJobs that pauses the reminders of that kind. A
// restore of keys uses it, so that no reminder fires before all keys are restored.
const RemindersOf = "*reminders/"
