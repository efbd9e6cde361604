package plan

import "slices"

// AskStart and AskStop bring a guest into the state that its block wants already. A stop with Ask.Record overrules the
// block, and a start ends that.
const (
	AskStart AskAction = "start"
	AskStop  AskAction = "stop"
)

// RecordsStops reports whether the options ask for recorded stops.
func (o *Options) RecordsStops() bool {
	return slices.ContainsFunc(o.Asks, func(ask Ask) bool { return ask.Record })
}

// ReasonRecordedStop stops a guest that couldn't be stopped when its stop was recorded.
const ReasonRecordedStop = "recorded-stop"

// CodeRecordedStop tells of a guest that a recorded stop keeps off, or refuses its reboot.
const CodeRecordedStop = "recorded-stop"

// CodeNotKnownOff warns that a stop is only recorded, because its guest can't be acted on.
const CodeNotKnownOff = "not-known-off"

// ReasonFoundRebooted is drift: a guest that had autostart has been off since its host booted.
const ReasonFoundRebooted = "found-rebooted"

// ReasonSiteStart brings back a guest that a shutdown of the site has stopped.
const ReasonSiteStart = "site-start"

// CodeSiteDown blocks every plan while the site is shut down.
const CodeSiteDown = "site-down"

// CodeRestored warns of a plan that rests on a restored record, and that only a person may approve.
const CodeRestored = "restored"

// CodeOtherState refuses a start or stop of an instance whose block wants another state.
const CodeOtherState = "other-state"
