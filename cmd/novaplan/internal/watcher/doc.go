// Package watcher applies a spec folder whenever it is saved, and repairs drift between saves.
//
// Run starts watcher.loop, which handles all events in one goroutine. A save goes through handleSave, replan and
// handlePlan, and ends in startApply or requestApproval.
package watcher
