package postgres

import (
	"highlander/internal/driver"
	"highlander/internal/driver/storedriver"
)

func init() { driver.Register(driver.Postgres, storedriver.Func(Open)) }
