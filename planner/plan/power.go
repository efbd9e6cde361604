package plan

// AskStart and AskStop bring a guest into the state that its block wants already.
const (
	AskStart AskAction = "start"
	AskStop  AskAction = "stop"
)

// ReasonFoundRebooted is drift: a guest that had autostart has been off since its host booted.
const ReasonFoundRebooted = "found-rebooted"

// ReasonSiteStart brings back a guest that a shutdown of the site has stopped.
const ReasonSiteStart = "site-start"

// CodeSiteDown blocks every plan while the site is shut down.
const CodeSiteDown = "site-down"

// CodeOtherState refuses a start or stop of an instance whose block wants another state.
const CodeOtherState = "other-state"
