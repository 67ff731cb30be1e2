"""A till gets no price from the stock server. Each student's seed selects one variant.

Students can read this file, without its comments. labkit's manual explains it in incidents.md.
"""

from collections.abc import Mapping
from random import Random

from labkit.checks import Verdict, expect
from labkit.incidents import App, Evidence, Incident, Scene, Variant, goal

# A placeholder such as <app> has another value for each student. Objects are named after <app>.
COMPOSE_FILE = """\
name: <app>
services:
  stock:
    image: busybox
    init: true
    command: httpd -f -p <port> -h /www
    volumes: ["prices:/www"]
  till:
    image: busybox
    init: true
    command: sleep 1d
    environment:
      STOCK_URL: http://stock:<port>/price
volumes:
  prices:
"""


def draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    """Return further placeholders. After a release, add new ones only at the end."""
    return {"ticket": random.randrange(10_000, 100_000)}


@goal("The till gets the price from its STOCK_URL")
def gets_price(app: App) -> Verdict:
    page = app.exec("till", 'timeout 3 wget -qO- "$STOCK_URL"')
    # What a verdict says is shown at each Check, so it must not give the cause away.
    return expect(app.fill("<item> <price>") in page.stdout, expected="", found="it gets none")


@goal("That price is the one in the stock server's file /www/price")
def asks_stock(app: App) -> Verdict:
    """Refuse a shortcut, such as a second server that always gives the right answer."""
    app.exec("stock", "test -f /www/price && echo checked >> /www/price")
    page = app.exec("till", 'timeout 3 wget -qO- "$STOCK_URL"')
    app.exec("stock", "sed -i /^checked$/d /www/price")
    return expect("checked" in page.stdout, expected="", found="a change there does not arrive")


VARIANTS = [
    # This fault is an edit of the files. Its repair is to undo that, and to deploy again.
    Variant(
        "wrong-port",
        report="Since we tidied up the project's files, the till shows no price.",
        breaks=gets_price,
        edit=("stock:<port>", "stock:<wrong_port>"),
        diagnose="docker compose exec till printenv STOCK_URL",
        evidence=Evidence("At which port does the till ask for the price?", "<wrong_port>"),
        hint="Where does the till ask, and where does the stock server listen?",
        cause="The till asked at a port on which nothing listens.",
    ),
    # This one is caused by a script, and is in no file that the student gets.
    Variant(
        "renamed-file",
        report="The night shift has closed its tickets, and now the till shows no price.",
        breaks=gets_price,
        after="docker compose exec stock mv /www/price /www/price.<ticket>",
        diagnose="docker compose exec stock ls /www",
        evidence=Evidence("The night shift left a ticket's number behind. Which?", "<ticket>"),
        hint="The stock server answers. What does it have to serve?",
        cause="The night shift had renamed the price's file in the volume.",
        repair="docker compose exec stock mv /www/price.<ticket> /www/price",
    ),
]

SCENE = Scene(
    platform="compose",
    description="In the Compose project <app>, the service till gets a price from stock.",
    files={"compose.yaml": COMPOSE_FILE},
    deploy="docker compose up -d",
    history="docker compose exec stock sh -c 'echo <item> <price> > /www/price'",
    redeploy="docker compose up -d",
    visit="docker compose exec till sh -c 'wget -qO- $STOCK_URL'",
    first_hint="Visit it, and read the error. Does the till reach a server at all?",
    goals=[gets_price, asks_stock],
    variants=VARIANTS,
    draw=draw,
)

# exercise.toml lists the variants that students can get.
INCIDENTS = [Incident("example", SCENE)]
