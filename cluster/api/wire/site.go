package wire

// SiteShutdownRequest asks to shut all guests down, and to hold them off.
type SiteShutdownRequest struct {
	Deadline int    `json:"deadline_seconds" minimum:"1" maximum:"86400" doc:"the time by which all guests are off"`
	StayOff  bool   `json:"stay_off,omitempty" doc:"guests stay off when the hosts have rebooted"`
	By       string `json:"by,omitempty" maxLength:"256"`
}

// SiteStartRequest asks to end the hold, and to start the guests that were shut down.
type SiteStartRequest struct {
	By string `json:"by,omitempty" maxLength:"256"`
}

// Site is the result of a shutdown or a start of the site.
type Site struct {
	Stage    string        `json:"stage" doc:"down, starting or up"`
	StayOff  bool          `json:"stay_off,omitempty"`
	Guests   int           `json:"guests" doc:"those that ran before a shutdown, or run again after a start"`
	Problems []SiteProblem `json:"problems,omitempty" doc:"a shutdown lists the gravest 500"`

	MayNotStart []string `json:"may_not_start,omitempty" doc:"after a shutdown, the guests with start_obstacles"`
}

// SiteProblem is a guest or host that did not go down or come back in order.
type SiteProblem struct {
	Address string `json:"address"`
	Outcome string `json:"outcome" doc:"unreached, running, server, autostart, forced, foreign or waiting"`
	Detail  string `json:"detail"`
}
