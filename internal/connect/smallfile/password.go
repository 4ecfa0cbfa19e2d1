package smallfile

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	"highlander/internal/connect/clusterurl"
)

// ErrTwoPasswords refuses a URL that has a password as well as a password-file.
var ErrTwoPasswords = errors.New("both a password and password-file are given; one is allowed")

var outerBlankLines = regexp.MustCompile(`^\s*[\r\n]|[\r\n]\s*$`)

// Password returns the password in a password-file, without the line breaks and blank lines
// around it. Call it for each login, so that the password can be replaced without a restart.
func Password(path string) (string, error) {
	text, err := Read(path, MaxSecret)
	if err != nil {
		return "", fmt.Errorf("password-file: %w", err)
	}
	password := outerBlankLines.ReplaceAllString(string(text), "")
	if password == "" {
		return "", fmt.Errorf("password-file: %s is empty", path)
	}
	return password, nil
}

// CheckPassword returns the error of Password. It warns of a password that may be meant as it is,
// but more likely explains why the server will refuse it.
func CheckPassword(path string, log *slog.Logger) error {
	password, err := Password(path)
	if IsOddPassword(password) {
		log.Warn("the password file has quotes, surrounding white space or several lines; they count as part of the password", "file", path)
	}
	return err
}

// IsOddPassword reports whether a password has quotes, surrounding white space or several lines.
func IsOddPassword(password string) bool {
	return clusterurl.Trim(password) != password || strings.ContainsAny(password, "\r\n")
}
