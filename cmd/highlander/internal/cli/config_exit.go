package cli

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"

	"highlander/internal/connect/smallfile"
)

// ConfigExitCodeEnv names the exit code for a bad setting, for a supervisor that should not start
// highlander again after one. It cannot go by [ExitUsage], which is also the code of many commands
// that fail, and of a panic.
const ConfigExitCodeEnv = "HIGHLANDER_CONFIG_EXIT_CODE"

// TakeConfigExitCode returns the exit code for a bad setting. It removes the variable, so that
// commands do not inherit it.
func TakeConfigExitCode() (int, error) {
	text := os.Getenv(ConfigExitCodeEnv)
	if text == "" {
		return ExitUsage, nil
	}
	code, err := strconv.ParseUint(text, 10, 8)
	if err != nil || code == 0 {
		return 0, fmt.Errorf("%s=%.20q: 1 to 255 are allowed", ConfigExitCodeEnv, text)
	}
	return int(code), os.Unsetenv(ConfigExitCodeEnv)
}

// IsBadSetting reports whether e is a usage error that only other flags or variables can fix. An
// error about a file is none: the program may be on a volume that is mounted later, a secret may
// be on its way, and a crontab may be replaced.
func (e *ExitError) IsBadSetting() bool {
	list := ErrorList{e.Err}
	errors.As(e.Err, &list)
	return e.Code == ExitUsage && slices.ContainsFunc(list, func(err error) bool {
		return err != nil && !smallfile.IsCause(err) && !errors.As(err, new(*exec.Error))
	})
}
