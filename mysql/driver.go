package mysql

import (
	"highlander/internal/connect/driver"
	"highlander/internal/stores/storedriver"
)

func init() { driver.Register(driver.MySQL, storedriver.Func(Open)) }
