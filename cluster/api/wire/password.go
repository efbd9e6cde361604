package wire

// PasswordRequest sets the password of a user in a running guest.
type PasswordRequest struct {
	Address  string `json:"address" maxLength:"1024" doc:"of the instance"`
	User     string `json:"user" maxLength:"256"`
	Password string `json:"password" doc:"in plain text, up to 512 bytes; it is neither stored nor logged"`
}
