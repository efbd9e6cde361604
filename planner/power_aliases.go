package planner

import "github.com/novaplan/novaplan/planner/plan"

// The commands and codes about a guest's power. Package [plan] describes each.
const (
	AskStart            = plan.AskStart
	AskStop             = plan.AskStop
	ReasonFoundRebooted = plan.ReasonFoundRebooted
	ReasonRecordedStop  = plan.ReasonRecordedStop
	CodeRecordedStop    = plan.CodeRecordedStop
	CodeNotKnownOff     = plan.CodeNotKnownOff
	CodeOtherState      = plan.CodeOtherState
)
