package plan

// AskStart and AskStop bring a guest into the state that its block wants already.
const (
	AskStart AskAction = "start"
	AskStop  AskAction = "stop"
)

// ReasonFoundRebooted is drift: a guest that had autostart has been off since its host booted.
const ReasonFoundRebooted = "found-rebooted"

// CodeOtherState refuses a start or stop of an instance whose block wants another state.
const CodeOtherState = "other-state"
