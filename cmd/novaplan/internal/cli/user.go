package cli

import (
	"fmt"
	"os"
	osuser "os/user"
)

// UserName returns the name of the user who runs this process.
func UserName() string {
	if u, err := osuser.Current(); err == nil {
		return u.Username
	}
	return fmt.Sprintf("user %d", os.Getuid())
}

// UserAtHost returns user@host, the name under which the history shows an approval.
func UserAtHost() string {
	host, err := os.Hostname()
	if err != nil {
		return UserName()
	}
	return UserName() + "@" + host
}
