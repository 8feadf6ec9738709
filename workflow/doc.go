// SPDX-License-Identifier: Apache-2.0

// Package workflow runs durable workflows: sequences of steps that are written as one Go function, take seconds or
// months, and survive crashes and deploys. One execution of a workflow is called a run.
//
// # Start here
//
// Most programs need only these names:
//
//   - Declare a workflow: [Define]. Pass the result to service.Main.
//   - Start a run, and get its result: [Workflow.Start], [Workflow.Wait].
//   - Call an external system: [Step], [StepID].
//   - Call an entity or a singleton: [Call].
//   - Reverse a step if it or the run fails: [Undo], or [UndoCall] for a Call.
//   - Wait for some time: [Sleep].
//   - Wait for an event: [Signal], [Await], [Signal.Send].
//   - Inspect or cancel a run: [Workflow.Of], [Ref.Get], [Ref.Cancel].
//
// For a single step with retries, use [place.Jobs] instead. To start workflows from Elixir, see service.Expose.
//
// # Define a workflow
//
//	const approval workflow.Signal[string] = "approval"
//
//	var order = workflow.Define("order", func(r *workflow.Run, o Order) (Parcel, error) {
//		if _, err := workflow.Step(r, "charge", charge, o, workflow.Undo(refund)); err != nil {
//			return Parcel{}, err
//		}
//		if _, err := workflow.Await(r, approval, 48*time.Hour); err != nil {
//			return Parcel{}, err // refunds the charge
//		}
//		return workflow.Step(r, "ship", ship, o, workflow.Undo(recall))
//	})
//
//	func main() { service.Main("shop", order) } // on every node
//
// # Write a step
//
// A step is a function of a context and one input. It runs at least once and is retried if it fails, so pass
// [StepID] to external systems as an idempotency key:
//
//	func charge(ctx context.Context, o Order) (payment string, err error) {
//		return bank.Charge(ctx, workflow.StepID(ctx), o.Cents)
//	}
//
// The workflow function is replayed from the beginning after a wait, a crash or a deploy, and may be replayed
// between any two steps. A step that has already finished then returns its stored result, which is looked up by
// the step's name. The workflow function must therefore depend only on its input and the results of its steps. Do
// I/O, read the clock and generate random numbers inside a [Step].
//
// A step that has to wait does not return: it stops the goroutine with [runtime.Goexit]. Deferred functions run
// each time that happens, so use an undo instead of defer to clean up.
//
// # Start a run and send it a signal
//
//	err := order.Start(ctx, "1042", Order{Cents: 2500})
//
//	err = approval.Send(ctx, order.Of("1042"), "ann")
//
//	parcel, err := order.Wait(ctx, "1042")
//
// These calls work on any node. ctx must carry the node, as a context from [banyan.Node.Context] does. The caller
// chooses the ID of the run, and starting the same ID again has no effect.
//
// # Undo steps
//
// A step that was attempted may have taken effect, whatever it has returned. So a step that fails is undone before it
// returns its error. If the workflow function returns an error, the run compensates: it undoes its other steps in
// reverse order. [Ref.Cancel] causes such an error.
//
//	func refund(ctx context.Context, o Order, stepID string, payment *string) error {
//		return bank.RefundIfCharged(ctx, stepID) // payment is nil if the step has failed
//	}
//
// If an undo gives up, the run is parked until you call [Ref.Retry] or [Ref.Settle].
//
// # Build larger workflows
//
// [Parallel] runs steps concurrently, [Select] waits for one of several signals, and [Child] runs another
// workflow. In a loop, [Run.Scope] keeps the names of steps unique, and [Continue] keeps the run within the limit
// on steps. [AsJob] lets a cancellation interrupt a long step, and lets steps and jobs share a limit.
//
// # Debug
//
// A run that cannot continue safely is [Parked], and the Problem field of its [Info] explains why. [Find] lists
// runs. "banyan workflow" and the observer also show their attempts and values: see docs/workflows.md. A run
// is an entity of the kind "banyan_workflow", and a job of the type "workflow/NAME" calls its function.
// docs/workflows.md has the rules for deploys, and docs/limits.md the limits.
package workflow
