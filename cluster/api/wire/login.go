package wire

// SignOn says whether people can log in through an identity provider.
type SignOn struct {
	Provider string `json:"provider,omitempty" doc:"the provider's host name; absent: there is no single sign-on"`
}

// BeginLoginRequest begins a login at the identity provider.
type BeginLoginRequest struct {
	Page string `json:"page,omitempty" doc:"the URL that the browser returns to; absent: log in by device code"`
}

// BegunLogin says where the person logs in.
type BegunLogin struct {
	URL             string `json:"url" doc:"the provider's page"`
	Secret          string `json:"secret" doc:"finishes this login; the server doesn't keep it"`
	UserCode        string `json:"user_code,omitempty" doc:"by device code: what the person enters or compares"`
	IntervalSeconds int64  `json:"interval_seconds,omitempty" doc:"by device code: the pause before each try to finish"`
	Seconds         int64  `json:"seconds,omitempty" doc:"by device code: how long the code is valid"`
}

// FinishLoginRequest finishes a login, by its secret or by the ticket of a choice.
type FinishLoginRequest struct {
	Secret string  `json:"secret,omitempty"`
	Page   string  `json:"page,omitempty" doc:"as at the beginning; the login is then a cookie, and otherwise a token"`
	Code   string  `json:"code,omitempty" doc:"with page: from the provider's redirect"`
	State  string  `json:"state,omitempty" doc:"with page: from the provider's redirect"`
	Ticket string  `json:"ticket,omitempty" doc:"from an answer with the status choose"`
	Stack  *string `json:"stack,omitempty" doc:"the chosen stack; empty: the whole fleet; absent: not chosen yet"`
}

// The statuses of a Login.
const (
	LoginPending  = "pending"   // the person hasn't confirmed the device code yet
	LoginSlowDown = "slow-down" // likewise, and the pause must be five seconds longer from now on
	LoginChoose   = "choose"    // the person has roles in several stacks
	LoginDone     = "done"
)

// Login is the outcome of a try to finish a login.
type Login struct {
	Status  string    `json:"status" enum:"pending,slow-down,choose,done"`
	Choices []Grant   `json:"choices,omitempty"`
	Ticket  string    `json:"ticket,omitempty" doc:"makes the choice, once and within five minutes"`
	Token   *NewToken `json:"token,omitempty" doc:"of a login by device code that is done"`
}

// Grant is a role in one stack or in the whole fleet.
type Grant struct {
	Role  string `json:"role" enum:"viewer,operator,admin"`
	Stack string `json:"stack,omitempty" doc:"absent: the whole fleet"`
}

// String returns a phrase such as "operator of stack shop".
func (g Grant) String() string {
	if g.Stack == "" {
		return g.Role + " of the whole fleet"
	}
	return g.Role + " of stack " + g.Stack
}
