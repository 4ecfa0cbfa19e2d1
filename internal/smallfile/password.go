package smallfile

import (
	"fmt"
	"log/slog"
	"strings"

	"highlander/internal/clusterurl"
)

// Password returns the password in a password-file, without the line breaks around it.
func Password(path string) (string, error) {
	text, err := Read(path, MaxSecret)
	if err != nil {
		return "", fmt.Errorf("password-file: %w", err)
	}
	password := strings.Trim(string(text), "\r\n")
	if password == "" {
		return "", fmt.Errorf("password-file: %s is empty", path)
	}
	return password, nil
}

// CheckPassword returns the error of Password. It warns of a password that may be meant as it is,
// but more likely explains why the server will refuse it.
func CheckPassword(path string, log *slog.Logger) error {
	password, err := Password(path)
	if clusterurl.Trim(password) != password || strings.ContainsAny(password, "\r\n") {
		log.Warn("the password file has quotes, surrounding white space or several lines; they count as part of the password", "file", path)
	}
	return err
}
