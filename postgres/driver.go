package postgres

import (
	"highlander/internal/connect/driver"
	"highlander/internal/stores/storedriver"
)

func init() { driver.Register(driver.Postgres, storedriver.Func(Open)) }
