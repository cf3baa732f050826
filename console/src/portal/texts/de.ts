import type { Texts } from './en.ts'

export const texts: Texts = {
  language: 'de',
  webhooks: 'Webhooks',
  lead: 'Wir rufen Ihren Server auf, wenn etwas passiert.',
  endpoints: 'Endpunkte',
  eventTypes: 'Ereignistypen',
  allEvents: 'Alle Ereignistypen',
  someTypes: (count) => `${count} Ereignistypen`,
  hiddenTypes: 'Andere Ereignistypen',
  filtered: 'gefiltert',
  filterHelp: 'Nur Ereignisse, die zu diesem Filter passen, werden gesendet:',
  loading: 'Wird geladen',
  showMore: 'Mehr anzeigen',
  cancel: 'Abbrechen',
  ask: (action) => `${action}?`,
  save: 'Speichern',
  saved: 'Gespeichert.',
  copy: 'Kopieren',
  copied: 'Kopiert',

  expired: 'Diese Seite ist abgelaufen',
  expiredHelp: 'Öffnen Sie sie noch einmal aus der App, aus der Sie gekommen sind.',
  expiredKept: 'Es wird nichts mehr aktualisiert oder gespeichert. Was hier steht, können Sie noch kopieren.',
  continueAt: (host) => `Weiter bei ${host} (neuer Tab)`,
  notLoaded: 'Nicht geladen',
  noAnswer: 'Der Server antwortet nicht',
  idle: 'Die Seite wird erst wieder aktualisiert, wenn Sie sie benutzen.',
  noAnswerHelp: 'Diese Seite versucht es von selbst noch einmal.',
  failed: 'Das hat nicht geklappt.',
  formatElsewhere:
    'Diese Seite kann keine Anfragen im Format dieses Endpunkts erstellen. Lösen Sie zum Testen ein echtes Ereignis aus.',
  gone: 'Dieser Endpunkt wurde gelöscht.',
  badUrl: 'Geben Sie eine öffentliche Adresse ein, die mit https:// beginnt',

  noEndpoints: 'Noch keine Endpunkte',
  noEndpointsHelp:
    'Tragen Sie die Adresse Ihres Servers ein. Er bekommt für jedes Ereignis eine signierte Anfrage.',
  addEndpoint: 'Endpunkt hinzufügen',
  limit: {
    reached: 'Sie können keinen weiteren Endpunkt hinzufügen',
    usage: (used, max) => `Genutzte Endpunkte: ${used}. Ihr Limit: ${max}.`,
    deleteSome: (count) => `Um einen hinzuzufügen, löschen Sie zuerst ${count}.`,
    ask: 'Für ein höheres Limit wenden Sie sich an uns.',
  },
  url: 'URL des Endpunkts',
  description: 'Beschreibung',
  optional: 'optional',
  events: 'Ereignisse',
  everything: 'Alle Ereignisse, auch künftige Typen',
  chosen: 'Nur ausgewählte Typen',
  findType: 'Typ suchen',
  noTypes: 'Kein Ereignistyp passt dazu.',
  typesHelp: 'Einer pro Zeile. Ein * am Ende steht für beliebigen Text: order.*',
  chooseOne: 'Wählen Sie mindestens einen Typ aus.',
  example: 'Beispiel',
  fields: 'Felder der Ereignisdaten',
  required: 'Pflichtfeld',
  values: 'Werte:',
  variant: (number) => `Variante ${number}`,
  otherNames: 'Jeder andere Name',
  seeSchema: 'Weitere Einzelheiten stehen im Schema.',
  exampleRequest: 'Beispielanfrage',
  exampleData: 'Beispiel für die Ereignisdaten',
  placeholders: 'Die Werte sind Platzhalter.',
  ownRequest:
    'Dieses Format erzeugt aus den Daten eine eigene Anfrage. Was Sie empfangen, kann also anders aussehen.',
  schema: 'JSON-Schema',
  deprecated: 'Veraltet',
  noCatalogue: 'Noch keine Ereignistypen beschrieben',
  noCatalogueHelp: 'Endpunkte bekommen trotzdem alle Ereignisse.',

  format: 'Format',
  inFormat: (name) => `Format: ${name}`,
  formats: {
    standard: 'Standard: Typ, Zeit und Daten',
    raw: 'Nur die Daten',
    cloudevents: 'CloudEvents',
    'cloudevents-binary': 'CloudEvents, binär',
  },
  chatUrl: {
    slack:
      'So erhalten Sie eine: Öffnen Sie Ihre Slack-App unter api.slack.com/apps, aktivieren Sie „Incoming Webhooks“ und fügen Sie einen Webhook für einen Channel hinzu.',
    discord:
      'So erhalten Sie eine: Öffnen Sie in Discord die Servereinstellungen, dann „Integrationen“ und „Webhooks“. Erstellen Sie einen Webhook und kopieren Sie seine URL.',
  },
  hiddenUrl:
    'Die gespeicherte URL ist geheim und wird nicht angezeigt. Lassen Sie das Feld leer, um sie zu behalten.',
  chatAdded: 'Neue Ereignisse erscheinen jetzt in Ihrem Kanal.',
  chat: {
    disabledHelp:
      'Nachrichten warten hier, solange wir sie speichern. Prüfen Sie den Kanal oder geben Sie eine neue URL ein, und schalten Sie den Endpunkt wieder ein.',
    testWorked: 'Es funktioniert: Die Testnachricht wurde zugestellt.',
    testFailed: 'Die Testnachricht wurde nicht zugestellt.',
    title: 'Nachrichten erreichen Ihren Kanal nicht',
    advice:
      'Prüfen Sie, ob es den Kanal und seinen Webhook noch gibt. In den Einstellungen können Sie eine neue URL eingeben.',
  },
  sent: {
    request: 'Anfrage',
    headers: 'Header',
    body: 'Inhalt',
    exactBody: 'Genauer Inhalt der Anfrage',
    hiddenHelp: '*** steht für einen geheimen Wert, der nicht gespeichert wird.',
    cut: (kib) => `Der ganze Inhalt wurde gesendet. Gespeichert sind nur die ersten ${kib} KiB.`,
  },
  notPrepared: 'Wir konnten die Anfrage nicht erstellen. Das liegt an uns, nicht an Ihnen.',
  keptTrying: 'Wir versuchen es weiter.',

  credentials: {
    auth: 'Authentifizierung',
    none: 'Keine',
    keep: 'Unverändert',
    username: 'Benutzername',
    password: 'Passwort',
    tokenUrl: 'Token-URL',
    clientId: 'Client-ID',
    clientSecret: 'Client-Secret',
    scope: 'Scope',
    audience: 'Audience',
    inBody: 'ID und Secret im Body statt in einem Header senden',
    headers: 'Geheime Header',
    headersHelp: 'Einer pro Zeile. Die Werte werden nie wieder angezeigt.',
    savedHeaders: (names) => `Gespeichert: ${names}. Ihre Eingabe ersetzt sie alle.`,
    removeHeaders: 'Gespeicherte Header entfernen',
  },
  credentialsAgain:
    'Die URL zeigt auf einen anderen Server. Geben Sie Authentifizierung und Header erneut ein, oder entfernen Sie sie.',
  badAuth:
    'Prüfen Sie die Authentifizierung. Der Benutzername darf keinen Doppelpunkt enthalten. Verwenden Sie nur eines: diese Einstellung, ein Passwort in der URL oder einen Authorization-Header.',
  badHeaders:
    'Schreiben Sie jeden Header als Name: Wert, in ASCII. Namen wie Host, Content-Type und webhook-id sind reserviert.',

  added: 'Ihr Endpunkt ist bereit',
  secret: 'Signaturschlüssel',
  endpointId: 'Endpunkt-ID zum Prüfen der Signaturen',
  publicKey: 'Öffentlicher Schlüssel',
  publicKeyHelp: 'Ihr Server prüft damit, dass Anfragen von uns stammen. Sie müssen ihn nicht geheim halten.',
  secretHelp:
    'Kopieren Sie ihn jetzt, er wird nur einmal angezeigt. Ihr Server prüft damit, dass Anfragen von uns stammen.',
  verify: 'Signatur prüfen',
  toEndpoint: 'Zum Endpunkt',

  active: 'Aktiv',
  paused: 'Pausiert',
  disabled: 'Abgeschaltet',
  catchingUp: 'Holt auf',
  lastFailed: 'Zuletzt fehlgeschlagen',
  hasDead: 'Nicht alles zugestellt',
  failing: 'Schlägt fehl',
  suspended: 'Ausgesetzt',
  suspendedHelp: 'Die Zustellung ist ausgesetzt. Ihre Ereignisse warten, solange wir sie speichern.',
  missed: (amount) => `Ereignisse, die vor der Zustellung gelöscht wurden: ${amount}`,
  disabledGone:
    'Ihr Server hat mit 410 Gone geantwortet. Das heißt: Dorthin soll nichts mehr geschickt werden.',
  disabledFailing: (time) => `${time} lang ist jeder Versuch fehlgeschlagen.`,
  disabledRefused: (answer) => `Der Dienst hat diese URL abgelehnt, mit der Antwort ${answer}`,
  disabledHelp:
    'Ereignisse warten hier, solange wir sie speichern. Prüfen Sie Ihren Server und schalten Sie den Endpunkt wieder ein.',
  slowdown: {
    title: 'Verlangsamt',
    refused:
      'Der Endpunkt hat viele Ereignisse in Folge abgelehnt. Deshalb senden wir jeweils eine Minute lang langsamer.',
    requested:
      'Der Endpunkt hat um eine Wartezeit gebeten. Deshalb senden wir bis zu eine Minute lang nichts.',
    rate: (rate) => `Anfragen pro Sekunde: etwa ${rate}.`,
    lasted: (time) => `Das dauert schon ${time}.`,
    advice: 'Wenn Ereignisse zu spät ankommen, erhöhen Sie das Anfragelimit des Endpunkts.',
    chatAdvice:
      'Slack und Discord begrenzen, wie schnell Nachrichten ankommen. Wenn sie zu spät kommen, wählen Sie weniger Ereignistypen.',
  },
  health: {
    title: 'Zustand',
    behind: (time) => `${time} im Rückstand`,
    failed: 'Fehlversuche',
    ofLast: (failed, all) => `${failed} der letzten ${all}`,
    failingSince: (date) => `kein Erfolg seit ${date}`,
    typical: 'Typische Dauer',
    timeout: (time) => `Limit: ${time}`,
    waiting: 'Wartende Ereignisse',
    oldest: (time) => `ältestes: ${time}`,
    deadline: 'Frist',
    disables: 'Abschaltung, falls die Fehler anhalten',
    deletes: 'das älteste wartende Ereignis wird gelöscht',
    lastAttempts: 'Letzte Versuche',
    chart: (streak, hasFailed) =>
      `Diagramm der letzten Versuche und ihrer Dauer. ${hasFailed ? 'Fehler' : 'Erfolge'} in Folge am Ende: ${streak}.`,
  },
  causes: {
    dns: {
      title: 'Der Hostname wurde nicht gefunden',
      advice: 'Prüfen Sie die URL auf Tippfehler und ob der Name einen öffentlichen DNS-Eintrag hat.',
    },
    tls: {
      title: 'Das Zertifikat oder die TLS-Konfiguration ist ungültig',
      advice:
        'Verwenden Sie ein gültiges Zertifikat einer öffentlichen Stelle für diesen Hostnamen, mit vollständiger Kette. Verlangen Sie kein Client-Zertifikat.',
    },
    timeout: {
      title: 'Der Endpunkt antwortet nicht rechtzeitig',
      advice:
        'Antworten Sie sofort und erledigen Sie lange Arbeit danach. Prüfen Sie, ob eine Firewall die Anfragen verwirft.',
    },
    connection: {
      title: 'Die Verbindung schlägt fehl',
      advice:
        'Wird sie abgelehnt, prüfen Sie Host, Port, Firewall und ob der Server läuft. Bricht sie ab (reset), stürzt der Server vielleicht ab oder verlangt ein Client-Zertifikat, das nicht gesendet wird.',
    },
    'forbidden-address': {
      title: 'Die Adresse ist nicht erlaubt',
      advice: 'Verwenden Sie eine https-URL, deren Name auf eine öffentliche Adresse zeigt.',
    },
    proxy: {
      title: 'Der Proxy des Absenders funktioniert nicht',
      advice:
        'Es liegt nicht am Endpunkt. Der Absender muss prüfen, ob sein Proxy läuft und diese Adresse und diesen Port zulässt.',
    },
    redirect: {
      title: 'Der Endpunkt leitet weiter',
      advice:
        'Wir folgen keinen Weiterleitungen. Tragen Sie die endgültige URL ein. Ist das eine Anmeldeseite, nehmen Sie den Endpunkt von der Anmeldung aus.',
    },
    unauthorized: {
      title: 'Der Endpunkt verweigert den Zugriff',
      advice:
        'Prüfen Sie, ob er das aktuelle Secret und den unveränderten Body verwendet und ob eine Firewall im Weg ist. Verlangt er eine Anmeldung, prüfen Sie die Authentifizierung.',
    },
    'access-token': {
      title: 'Der OAuth-Server stellt kein Zugriffstoken aus',
      advice:
        'Prüfen Sie in den Einstellungen Token-URL, Client-ID, Scope und Audience, und ob das Client-Secret abgelaufen ist.',
    },
    'not-found': {
      title: 'Unter dieser URL werden keine Anfragen angenommen',
      advice: 'Prüfen Sie den Pfad und ob die Route bereitgestellt ist und POST annimmt.',
    },
    'rate-limit': {
      title: 'Der Endpunkt begrenzt die Zahl der Anfragen',
      advice: 'Erhöhen Sie sein Limit oder nehmen Sie diese Anfragen davon aus.',
    },
    rejected: {
      title: 'Der Endpunkt lehnt die Anfrage ab',
      advice:
        'Lesen Sie seine Antwort. Prüfen Sie die Signaturprüfung und welche Größen und Typen er annimmt.',
    },
    'server-error': {
      title: 'Der Endpunkt antwortet mit einem Serverfehler',
      advice: 'Sehen Sie im Log des Servers nach.',
    },
    other: {
      title: 'Die Versuche schlagen fehl',
      advice: 'Beheben Sie den folgenden Fehler und versuchen Sie es erneut.',
    },
  },
  fromCode: 'Bei 500 ist die Verarbeitung der Anfrage fehlgeschlagen.',
  fromProxy: (status) =>
    `${status} kommt oft von einem Proxy: Der Server ist ausgefallen, überlastet oder zu langsam, oder er hat die Anfrage abgebrochen.`,
  recovery: {
    send: 'Nicht Zugestelltes senden',
    enable: 'Einschalten und senden',
    changed: 'Die Einstellungen wurden nach diesem Fehler geändert.',
    queued: (count) => `Zum Senden eingereihte Ereignisse: ${count}.`,
    none: 'Es gab keine Ereignisse, die erneut zu senden waren.',
    keepOpen: 'Bitte diese Seite geöffnet lassen.',
    earlier: 'Einige Ereignisse warten nach einem früheren Fehler auf eine Wiederholung',
    unordered:
      'Beim Senden einzelner Ereignisse können spätere die aufgegebenen überholen. Mit „Nicht Zugestelltes senden“ bleibt die Reihenfolge erhalten.',
    othersFollow: 'Die übrigen wartenden Ereignisse folgen.',
    held: 'Es wird nichts gesendet, bis die Zustellung fortgesetzt wird.',
  },
  deadCount: (count) => `Aufgegebene Ereignisse: ${count}.`,
  pausedHelp:
    'Es wird nichts gesendet. Ihre Ereignisse warten, solange wir sie speichern, und werden später der Reihe nach zugestellt.',
  pause: 'Pausieren',
  resumed: 'Die Pause ist beendet.',
  resume: 'Fortsetzen',
  waited: (count) => `Wartende Ereignisse: ${count}.`,
  skipAndResume: 'Überspringen und fortsetzen',
  skipWaiting: 'Wartende Ereignisse überspringen',
  skipWaitingHelp:
    'Nur neue Ereignisse werden gesendet. Ereignisse, die auf einen weiteren Versuch warten, werden aufgegeben.',
  resumedWithNew: 'Neue Ereignisse werden wieder gesendet.',

  sendTest: 'Testereignis senden',
  plainTest: 'Ein einfaches Testereignis',
  exampleHelp: 'Dieses Beispiel ist wie ein echtes Ereignis signiert. Ihr Server könnte es also verarbeiten.',
  testWorked: 'Es funktioniert: Ihr Server hat das Testereignis angenommen.',
  testFailed: 'Ihr Server hat das Testereignis nicht angenommen.',
  answered: (status) => `Antwort ${status}`,
  noResponse: 'Keine Antwort',
  after: (time) => `nach ${time}`,

  deliveries: 'Zustellungen',
  all: 'Alle',
  delivered: 'Zugestellt',
  waiting: 'Steht an',
  retrying: 'Wird wiederholt',
  dead: 'Aufgegeben',
  skipped: 'Übersprungen',
  noDeliveries: 'Noch keine Ereignisse',
  noDeliveriesHelp:
    'Ereignisse erscheinen hier, sobald sie eintreten. Mit einem Testereignis sehen Sie, ob Ihr Server antwortet.',
  idOrKey: 'webhook-id oder Schlüssel',
  search: 'Suchen',
  searchAndFilter: 'Suchen und filtern',
  found: (count) => `Treffer: ${count}`,
  noneFound: 'Keine Ereignisse gefunden',
  noneFoundHelp:
    'Geben Sie den ganzen Header webhook-id oder das Ende eines Schlüssels ein. Testereignisse und gelöschte Ereignisse lassen sich nicht finden.',
  olderLeft: 'Ältere Ereignisse wurden noch nicht durchsucht.',
  eventType: 'Ereignistyp',
  period: 'Zeitraum',
  anyTime: 'Beliebig',
  presets: ['Letzte Stunde', 'Letzte 24 Stunden', 'Letzte 7 Tage', 'Letzte 30 Tage'],
  exactTime: 'Zeit wählen',
  until: 'Bis',
  waitsFor: {
    suspended: 'Es wartet, bis die Zustellung nicht mehr ausgesetzt ist.',
    paused: 'Es wartet, bis der Endpunkt fortgesetzt wird.',
    disabled: 'Es wartet, bis der Endpunkt wieder eingeschaltet wird.',
    earlier: 'Es wartet auf dieses frühere Ereignis, das wiederholt wird:',
    sameKey: 'Es wartet auf dieses frühere Ereignis mit demselben Schlüssel, das wiederholt wird:',
    turn: 'Es ist noch nicht an der Reihe: Frühere Ereignisse gehen vor.',
    rate: (limit) => `Es ist noch nicht an der Reihe: Das Limit des Endpunkts ist ${limit} pro Sekunde.`,
  },
  data: 'Daten des Ereignisses',
  attempts: 'Versuche',
  attempt: (number) => `Versuch ${number}`,
  earlyTry: 'Zusätzlicher Versuch außer Plan (zählt nicht mit)',
  onlyLatest: (count) => `Nur die letzten ${count} werden angezeigt.`,
  afterTakeover:
    'Der Absender wurde vor diesem Versuch unterbrochen. Ihr Endpunkt hat dieses Ereignis daher möglicherweise zweimal erhalten.',
  nextAttempt: 'Nächster Versuch',
  noAttempts: 'Zu diesem Ereignis ist kein Versuch gespeichert.',
  logAnswers: 'Erfolgreiche Antworten protokollieren',
  logAnswersHelp:
    'Zustellungen zeigen dann bis zu 7 Tage lang den Anfang der Antwort Ihres Servers. Antworten auf Fehlversuche und Wiederholungen werden immer protokolliert.',
  emptyAnswer: 'Die Antwort war leer.',
  trimmed: 'Das Ereignis ist nicht mehr gespeichert.',
  sendAgain: 'Erneut senden',
  skippedHelp: 'Dieses Ereignis wurde übersprungen. Es wird nur auf Wunsch gesendet.',
  sendNow: 'Jetzt senden',
  giveUp: 'Aufgeben',
  givenUp:
    'Es gibt keine weiteren Versuche. Spätere Ereignisse warten nicht mehr darauf, und es lässt sich erneut senden.',

  resend: 'Ereignisse erneut senden',
  resendHelp:
    'Auch schon zugestellte Ereignisse kommen noch einmal, mit derselben webhook-id. Verwirft Ihr Server bekannte IDs, ignoriert er diese Ereignisse.',
  resending: {
    counting: 'Ereignisse werden gezählt …',
    count: (count) => `Erneut zu sendende Ereignisse: ${count}.`,
    capped: 'Die Zählung wurde vorzeitig beendet, es sind also mehr.',
    delays: 'Neue Ereignisse warten, bis das erneute Senden beendet ist.',
    waitAbout: (time) => `Geschätzte Dauer: ${time}.`,
    waitAtLeast: (time) => `Geschätzte Dauer: mehr als ${time}.`,
    title: 'Ereignisse werden erneut gesendet',
    left: (left, total) => `Verbleibende Ereignisse: ${left} von ${total}.`,
    stop: 'Erneutes Senden stoppen',
    stopHelp: 'Wenn Sie es stoppen, werden neue Ereignisse trotzdem zugestellt.',
    stopped: 'Das erneute Senden wurde gestoppt.',
  },
  since: 'Seit',

  history: {
    title: 'Änderungsverlauf',
    help: 'Die letzten 50 Änderungen aus den vergangenen 30 Tagen.',
    none: 'Keine Änderungen in letzter Zeit',
    created: 'Erstellt',
    deleted: 'Gelöscht',
    changed: (names) => `Geändert: ${names}`,
    paused: 'Pausiert',
    resumed: 'Fortgesetzt',
    suspended: 'Ausgesetzt',
    unsuspended: 'Aussetzung beendet',
    secret: 'Signaturschlüssel ersetzt',
    offset: 'Ereignisse erneut gesendet oder übersprungen',
    otherSettings: 'Weitere Einstellungen',
    byPortal: 'In diesem Portal',
    byCustomer: 'Über die API',
    byOperator: 'Vom Absender',
  },
  oldUrl: 'Alte URL',
  newUrl: 'Neue URL',
  settings: 'Einstellungen',
  newSecret: 'Neuer Schlüssel',
  newSecretHelp:
    'Anfragen sind 24 Stunden lang mit dem alten und dem neuen Schlüssel signiert, damit Sie in Ruhe wechseln können.',
  newKeys: 'Neues Schlüsselpaar',
  newKeysHelp:
    'Anfragen sind 24 Stunden lang mit dem alten und dem neuen Schlüssel signiert, damit Sie in Ruhe wechseln können.',
  mayChangeAtOnce:
    'Anfragen können sofort nur noch mit dem neuen Schlüssel signiert sein oder bis zu 24 Stunden lang mit dem alten. Ihr Server sollte so lange beide akzeptieren.',
  switchInTime: 'Danach lehnt Ihr Server unsere Anfragen ab, wenn Sie nicht gewechselt haben.',
  delete: 'Endpunkt löschen',
  deleteHelp:
    'Er bekommt ab sofort nichts mehr. Nicht zugestellte Ereignisse lassen sich dann nicht mehr senden.',
}
