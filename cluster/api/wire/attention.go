package wire

// Attention is one thing that needs attention. Kind, Subject and Detail identify it for as long as it lasts.
type Attention struct {
	Kind     string `json:"kind" doc:"as in notifications; more may be added"`
	Severity string `json:"severity" enum:"critical,warning,info"`
	Subject  string `json:"subject" doc:"the address of a host or instance, or words such as: server alpha"`
	Detail   string `json:"detail,omitempty" doc:"tells the items of one kind and subject apart, such as a pool's path"`
	Problem  string `json:"problem" doc:"what is wrong, for people"`
	Remedy   string `json:"remedy" doc:"the command, in backticks, or the edit that leads out"`
}

// The values of Attention.Severity, with SeverityWarning between them.
const (
	SeverityCritical = "critical" // guests are down, or nothing would repair them
	SeverityInfo     = "info"     // it follows from the spec, and may be meant
)
