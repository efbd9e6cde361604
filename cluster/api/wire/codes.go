package wire

// The codes of Error and Problem.
const (
	CodeInvalid      = "invalid"    // the request is malformed
	CodeNotFound     = "not-found"  // no such instance, token, route, ...
	CodeReadOnly     = "read-only"  // this controller can't change anything; the message gives the reason
	CodeBusy         = "busy"       // another apply is running
	CodeRefused      = "refused"    // the record refused the command
	CodeOverQuota    = "over-quota" // the stack would exceed its quota
	CodeStale        = "stale"      // the fleet or its record changed since the plan was made
	CodeConflict     = "conflict"   // an unattended apply would undo a simultaneous one
	CodeNoKey        = "no-key"     // the servers have no key to seal secrets with
	CodeOldMember    = "old-member" // a member's version doesn't support this: upgrade it first
	CodeUnauthorized = "unauthorized"
	CodeForbidden    = "forbidden"
	CodeWrongMethod  = "method-not-allowed" // the path has routes, but none for this method
	CodeTooMany      = "too-many-requests"
	CodeTooLarge     = "too-large"
	CodeTooSlow      = "too-slow"    // the body of the request stalled
	CodeOverloaded   = "overloaded"  // other requests occupy the memory or the processors: try again
	CodeNoLeader     = "no-leader"   // no majority, or an election is under way: try again
	CodeUnavailable  = "unavailable" // leadership is changing: try again
	CodeCompacted    = "compacted"   // the requested events are no longer kept
	CodeCanceled     = "canceled"
	CodeFailed       = "failed"
	CodeBug          = "bug"
)
