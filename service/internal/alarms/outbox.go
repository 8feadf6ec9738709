// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

// The alarms about posts, jobs and reminders.
const (
	deadLetters  sysmon.Kind = "dead letters"
	postWaiting  sysmon.Kind = "post is waiting"
	jobWaiting   sysmon.Kind = "job is waiting"
	workFailing  sysmon.Kind = "work keeps failing"
	buildAwaited sysmon.Kind = "work waits for another build"
	workPaused   sysmon.Kind = "work is paused"
)

const (
	maxPostWait = time.Minute
	// maxJobWait is long, because a backlog of jobs is normal.
	maxJobWait = 30 * time.Minute
	// maxDeadCount is where place.OutboxStats stops counting dead letters and failing work.
	maxDeadCount = 1000
)

// watchOutbox raises these alarms, and those about consumers, while the service runs.
func (s *Set) watchOutbox() {
	p := s.placer
	s.monitor.AddSource(func(time.Time) []sysmon.Reading { return outboxReadings(placeHooks.Outbox(p)) })
	s.monitor.AddSource(func(time.Time) []sysmon.Reading { return buildReadings(placeHooks.AwaitingBuild(p)) })
	s.WatchConsumers(maxConsumerLag)
}

func outboxReadings(o ops.OutboxStats) (list []sysmon.Reading) {
	if o.DeadLetters > 0 {
		text := fmt.Sprintf("the cluster has %d dead letters", o.DeadLetters)
		if o.DeadLetters == 1 {
			text = "the cluster has 1 dead letter"
		} else if o.DeadLetters >= maxDeadCount {
			text += " or more"
		}
		list = append(list, sysmon.Reading{Kind: deadLetters, On: "outbox", Over: true, Text: text,
			Advice: `These posts, jobs, reminders or log entries failed on every attempt. An entry holds up its key. "banyan dead ls" shows the errors. ` +
				`Fix the cause, then run "banyan dead retry" or "banyan dead discard".`})
	}
	if o.Paused == place.AllWork {
		list = append(list, sysmon.Reading{Kind: workPaused, On: "outbox", Over: true,
			Text:   "all jobs, posts, reminders and consumers are paused",
			Advice: `"banyan job pending" lists what is waiting. "banyan job resume --all" lets it run.`})
	} else if o.Paused != "" {
		list = append(list, sysmon.Reading{Kind: workPaused, On: "outbox", Over: true,
			Text:   fmt.Sprintf("the reminders of %q are paused for a restore of keys", strings.TrimPrefix(o.Paused, placehook.RemindersOf)),
			Advice: fmt.Sprintf(`If "banyan entity restore" is not running, repeat it, or run "banyan job resume '%s'".`, o.Paused)})
	}
	if o.Oldest > maxPostWait && o.Paused != place.AllWork {
		list = append(list, sysmon.Reading{Kind: postWaiting, On: "outbox", Over: true,
			Text: fmt.Sprintf("a post has been waiting for %v (%d pending on this node)", o.Oldest.Round(time.Second), o.Posts),
			Advice: "Its receiver is unavailable or keeps failing, and later posts from the same sender to it wait too. " +
				`Check "banyan logs" and "banyan node ls".`})
	}
	if o.Failing > 0 {
		text := fmt.Sprintf("%d posts, jobs, reminders or undos have", o.Failing)
		if o.Failing == 1 {
			text = "1 post, job, reminder or undo has"
		} else if o.Failing >= maxDeadCount {
			text = "at least " + text
		}
		list = append(list, sysmon.Reading{Kind: workFailing, On: "outbox", Over: true, Text: text + " failed eight times or more",
			Advice: `They are retried until they are given up. "banyan job pending" shows the errors of posts and jobs, and ` +
				`"banyan logs" those of reminders and undos. "banyan job pause" stops the attempts of a job type.`})
	}
	if o.OldestJob > maxJobWait {
		list = append(list, sysmon.Reading{Kind: jobWaiting, On: "outbox", Over: true,
			Text: fmt.Sprintf("a job has been waiting for %v (%d pending on this node)", o.OldestJob.Round(time.Minute), o.Jobs),
			Advice: `Jobs are added faster than they finish, or no node can run them. "banyan job ls" shows the type. ` +
				"Check its Concurrency, Limit, Rate and Role."})
	}
	return list
}

func buildReadings(waiting int, example string) []sysmon.Reading {
	if waiting == 0 {
		return nil
	}
	return []sysmon.Reading{{Kind: buildAwaited, On: "outbox", Over: true,
		Text: fmt.Sprintf("work has waited for five minutes or more (%d on this node): %s", waiting, example),
		Advice: "A node does not know a message or a type that the work needs. Finish the rollout, or deploy a build " +
			"that declares it. To drop such work, give it a handler that does nothing."}}
}
