// Package queue decides which of the record's operations gets a worker next. It runs nothing and commits nothing: the
// loop of reconcile.Controller.Run does that, and is its only user.
//
// [Queue.Scan] takes in the changes of the record, and [Queue.Next] returns an operation that may start. That one
// counts as running until the loop says what became of it:
//
//   - [Queue.Done]: it has ended.
//   - [Queue.Hold]: the record refuses to start it for now.
//   - [Queue.Park]: a host doesn't answer.
//   - [Queue.BeginPrefetch]: it has to wait for its images.
//   - [Queue.FreeSlot], and then [Queue.Withdraw]: it can never start.
package queue
