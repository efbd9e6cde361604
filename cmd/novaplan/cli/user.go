package cli

import (
	"fmt"
	"os"
	osuser "os/user"
)

func UserName() string {
	if u, err := osuser.Current(); err == nil {
		return u.Username
	}
	return fmt.Sprintf("user %d", os.Getuid())
}

// UserAtHost names who approves, as the history shows it.
func UserAtHost() string {
	host, err := os.Hostname()
	if err != nil {
		return UserName()
	}
	return UserName() + "@" + host
}
