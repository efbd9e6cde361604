package connect

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
)

// LoginFiles hold the token of novaplan login. There is one file for each address of the server.
type LoginFiles []string

// LoginFilesOf returns the files for a server's addresses, whether they exist or not.
func LoginFilesOf(addresses []string) (files LoginFiles, err error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return nil, fmt.Errorf("there is no folder to keep logins in: %w", err)
	}
	for _, a := range addresses {
		if !strings.Contains(a, "://") && strings.ContainsAny(a, `/\`) || strings.HasPrefix(a, "unix:") {
			return nil, fmt.Errorf("%s is a socket, which knows its users: log in at https://HOST:PORT", a)
		}
		name := url.QueryEscape(strings.TrimSuffix(strings.TrimPrefix(a, "https://"), "/"))
		files = append(files, filepath.Join(dir, "novaplan", "logins", name))
	}
	return files, nil
}

// Read returns the token if all files have the same, so that it goes to no address that it wasn't saved for.
func (files LoginFiles) Read() (token string) {
	for i, file := range files {
		data, err := os.ReadFile(file)
		if err != nil || i > 0 && string(data) != token {
			return ""
		}
		token = string(data)
	}
	return strings.TrimSpace(token)
}

// Write saves a token where only the user can read it.
func (files LoginFiles) Write(token string) error {
	for _, file := range files {
		if err := writePrivate(file, token+"\n"); err != nil {
			return fmt.Errorf("save the login: %w", err)
		}
	}
	return nil
}

func writePrivate(path, text string) error {
	if err := platform.MkdirPrivate(filepath.Dir(path)); err != nil {
		return err
	}
	return durable.WriteFile(path, []byte(text))
}

// Remove forgets the token.
func (files LoginFiles) Remove() error {
	for _, file := range files {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("forget the login: %w", err)
		}
	}
	return nil
}

// CredentialVariable returns the environment variable whose credential is used instead of a login, or "".
func CredentialVariable(c *cli.Context) string {
	for _, name := range []string{envToken, envClientCert} {
		if c.Getenv(name) != "" {
			return name
		}
	}
	return ""
}

// chooseToken returns the saved login for a server, unless the environment names a credential.
func chooseToken(c *cli.Context, addresses []string) string {
	if CredentialVariable(c) != "" {
		return tokenFromEnv(c)
	}
	files, _ := LoginFilesOf(addresses) // Without files there is no token.
	return files.Read()
}
